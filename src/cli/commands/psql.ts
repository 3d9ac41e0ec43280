/**
 * `pgswarm psql`: runs psql in the operator's container, where the servers' host names resolve. The
 * password is passed in an in-memory file that only psql's user can read, because `docker inspect`
 * exposes arguments and environment variables.
 */
import { PassThrough } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import { POSTGRES_PORT, PREVIEW_PORT, serviceName } from '../../core/base/names';
import { methodOf, parseHbaLine, type HbaLine } from '../../core/databases/access/hba-line';
import { type ScratchRestoreTask } from '../../core/model/types/restore';
import { type Spec } from '../../core/model/spec/spec';
import { buildSessionOptions } from '../../core/postgres/session';
import { type ClusterState } from '../../core/model/state';
import { readActiveSpec, readState } from '../cluster';
import { EXIT_FAILURE, createCommandError, type ExitCode } from '../exit';
import { type ExecStreams } from '../operator/docker-exec';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts, type Credentials } from '../ports';
import { buildPsqlLocalFileHint } from '../text/local-file-hints';
import { chooseSessionAttributes, type SessionAccessMode } from '../text/uri';

export interface PsqlOptions {
  readonly role: SessionAccessMode;
  /** Connect to the temporary PostgreSQL instance created by `pgswarm restore --preview`. */
  readonly preview?: boolean;
  /** Connect with a temporary superuser login created for this session. */
  readonly superuser?: boolean;
}

/**
 * A shell script that writes one line of input to an in-memory file with mode 0600 and prints the
 * file's path.
 */
const WRITE_PASSWORD_SCRIPT =
  'umask 077; IFS= read -r line && file=$(mktemp /dev/shm/pgpass.XXXXXX) && printf "%s\\n" "$line" > "$file" && printf "%s" "$file"';
/**
 * psql runs as nobody:nogroup so that its shell commands cannot access the Docker socket or the
 * root key. Any other user might belong to the socket's group, whose ID depends on the host.
 */
export const PSQL_UID_GID = '65534:65534';
/** A nonexistent path, used as the password file when the password is unknown. */
const NONEXISTENT_PASSWORD_FILE = '/dev/shm/pgpass.none';
/** Runs psql and removes the password file regardless of how psql exits. */
const RUN_PSQL = 'trap \'rm -f "$PGPASSFILE"\' EXIT; trap : INT; psql "$@"';

const admitsPlaintext = (line: HbaLine): boolean =>
  line.type === 'hostnossl' && methodOf(line) !== 'reject';

/**
 * Channel binding proves that the server at the end of the TLS connection knows the password, so no
 * certificate has to be verified. Older versions of libpq ignore `PGREQUIREAUTH`.
 */
export const buildAuthenticationEnvironment = (isEncrypted: boolean): readonly string[] => [
  'PGREQUIREAUTH=scram-sha-256',
  ...(isEncrypted ? ['PGSSLMODE=require', 'PGCHANNELBINDING=require'] : []),
];

export async function run(
  ports: CliPorts,
  cluster: string,
  args: readonly string[],
  options: PsqlOptions,
): Promise<ExitCode> {
  const { role, preview, superuser } = options;
  const access = ports.connect();
  const { store } = access;
  const spec = await readActiveSpec(store, cluster);
  const state = await readState(store, cluster);
  const server =
    preview === true
      ? buildPreviewLibpqEnvironment(spec, state?.value.scratchRestore ?? null)
      : buildLibpqEnvironment(spec, state?.value ?? null, role);
  const credentials = await queryLeaderWithRetry(ports, () =>
    superuser === true
      ? access.operator.superuser(cluster, ports.user)
      : access.operator.credentials(cluster),
  );
  if (role !== 'rw') for (const error of credentials.standbyErrors ?? []) ports.output.note(error);
  // If pgswarm does not know the password, psql prompts for it.
  const isKnown = credentials.isChanged !== true;
  if (!isKnown) {
    ports.output.note(
      `pgswarm does not know the password for ${credentials.owner}. Enter it when prompted, or run: pgswarm psql ${cluster} --superuser`,
    );
  }
  const passFile = isKnown
    ? await writePasswordFile(ports, credentials)
    : NONEXISTENT_PASSWORD_FILE;
  // A preview has no certificate, and `postgres.hba` can refuse the owner's encrypted connections.
  const mayUseTls =
    preview !== true &&
    (superuser === true || !spec.postgres.hba.map(parseHbaLine).some(admitsPlaintext));
  const version = state?.value.postgresVersion ?? spec.postgres.version;
  const environment = [
    ...server,
    `PGUSER=${credentials.owner}`,
    `PGPASSFILE=${passFile}`,
    // In a pipeline, psql is idle until its input arrives, which can take as long as a restore.
    `PGOPTIONS=${superuser === true ? buildSessionOptions('administrator', version) : '-c idle_session_timeout=0'}`,
    ...buildAuthenticationEnvironment(credentials.isEncrypted === true && mayUseTls),
    // Disable the psql history, because statements may contain secrets and other users share the
    // container.
    'PSQL_HISTORY=/dev/null',
    `TERM=${process.env['TERM'] ?? 'dumb'}`,
  ];
  const command = ['sh', '-c', RUN_PSQL, 'psql', ...args];
  // The command exits with psql's exit code.
  const streams = processStreams();
  const code = await access.execute({ command, environment, streams, user: PSQL_UID_GID });
  if (code === EXIT_FAILURE) noteLocalFiles(ports, cluster, args, options);
  return code as ExitCode;
}

function noteLocalFiles(
  { output }: CliPorts,
  cluster: string,
  args: readonly string[],
  { role, preview, superuser }: PsqlOptions,
): void {
  const command = [
    `pgswarm psql ${cluster}`,
    ...(role === 'rw' ? [] : [`--role ${role}`]),
    ...(preview === true ? ['--preview'] : []),
    ...(superuser === true ? ['--superuser'] : []),
  ];
  const hint = buildPsqlLocalFileHint(command.join(' '), args);
  if (hint !== null) output.note(hint);
}

/**
 * Returns the connection settings as libpq environment variables, so that the user has full control
 * of psql's arguments.
 */
export function buildLibpqEnvironment(
  { cluster, servers, postgres }: Spec,
  state: Pick<ClusterState, 'primary' | 'restore'> | null,
  role: SessionAccessMode,
): readonly string[] {
  const { primary = null, restore = null } = state ?? {};
  const isRestorePending = restore?.current != null;
  const names = servers
    .map(({ name }) => name)
    .filter((name) => !isRestorePending || name === restore.server)
    .toSorted((a, b) => Number(b === primary) - Number(a === primary));
  const ordered = role === 'rw' ? names : names.toReversed();
  // A setting or a full disk can make the primary's sessions read-only.
  const attributes = chooseSessionAttributes({ role, isReadOnly: true });
  return [
    `PGHOST=${ordered.map((name) => serviceName(cluster, name)).join(',')}`,
    `PGPORT=${POSTGRES_PORT}`,
    `PGDATABASE=${postgres.database}`,
    `PGTARGETSESSIONATTRS=${isRestorePending ? 'any' : attributes}`,
    'PGCONNECT_TIMEOUT=2',
    'PGAPPNAME=pgswarm psql',
  ];
}

/** Returns the libpq environment variables for connecting to a preview. */
export function buildPreviewLibpqEnvironment(
  { cluster, postgres }: Spec,
  rehearsal: ScratchRestoreTask | null,
): readonly string[] {
  if (rehearsal?.begun == null || rehearsal.request.kind !== 'preview') {
    const sentence = `There is no preview of ${cluster}. Create one with: pgswarm restore ${cluster} --preview --time TIME`;
    throw createCommandError('NoPreview', sentence);
  }
  return [
    `PGHOST=${serviceName(cluster, rehearsal.begun.server)}`,
    `PGPORT=${PREVIEW_PORT}`,
    `PGDATABASE=${postgres.database}`,
    // Use a long timeout: there is no other host to try, and a preview runs at low priority.
    'PGCONNECT_TIMEOUT=30',
    'PGAPPNAME=pgswarm psql',
  ];
}

export async function writePasswordFile(
  { connect }: CliPorts,
  { owner, password }: Credentials,
): Promise<string> {
  const stdin = new PassThrough().end(
    `*:*:*:${escapePgpassField(owner)}:${escapePgpassField(password)}\n`,
  );
  const [stdout, stderr] = [new PassThrough(), new PassThrough()];
  const code = await connect().execute({
    command: ['sh', '-c', WRITE_PASSWORD_SCRIPT],
    environment: [],
    streams: { stdin, stdout, stderr, terminal: null },
    user: PSQL_UID_GID,
  });
  if (code === 0) return (await readText(stdout.end())).trim();
  const sentence = `Could not write the password file in the operator's container: ${(await readText(stderr.end())).trim()}`;
  throw createCommandError('PasswordFile', sentence);
}

/** Escapes a field as described in the PostgreSQL manual, "The Password File". */
const escapePgpassField = (text: string): string => text.replaceAll(/[\\:]/g, '\\$&');

/**
 * Returns this process's standard streams. If they are attached to a terminal, the terminal is put
 * in raw mode so that psql can handle line editing, completion and paging.
 */
function processStreams(): ExecStreams {
  const { stdin, stdout, stderr } = process;
  const isTerminal = stdin.isTTY && stdout.isTTY;
  if (!isTerminal) return { stdin, stdout, stderr, terminal: null };
  return {
    stdin,
    stdout,
    stderr,
    terminal: {
      begin: () => void stdin.setRawMode(true),
      end: () => void stdin.setRawMode(false),
      size: () => ({ h: stdout.rows, w: stdout.columns }),
      resized: (changed) => {
        stdout.on('resize', changed);
        return () => void stdout.off('resize', changed);
      },
    },
  };
}
