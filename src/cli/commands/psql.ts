/**
 * `pgswarm psql`: psql in the operator's container, where the servers' names are known. The
 * password goes through a file in memory that only that container's user can read: not through
 * arguments or variables, which `docker inspect` shows to everybody.
 */
import { PassThrough, Writable } from 'node:stream';
import { POSTGRES_PORT, PREVIEW_PORT, serviceName } from '../../core/names';
import { type TrialTask } from '../../core/restore/trial';
import { type Spec } from '../../core/spec/spec';
import { type ClusterState } from '../../core/state';
import { readSpec, readState } from '../cluster';
import { FAILED, refusal, type ExitCode } from '../exit';
import { type ExecutionStreams } from '../operator/docker-exec';
import { askLeader } from '../operator/leader';
import { type CliPorts, type Credentials } from '../ports';
import { psqlFileHint } from '../text/local-file-hints';
import { SESSION_ATTRIBUTES, type SessionRole } from '../text/uri';

export interface PsqlOptions {
  readonly role: SessionRole;
  /** Into the copy of `pgswarm restore --preview`. */
  readonly preview?: boolean;
  /** By a login that is made for this session. */
  readonly superuser?: boolean;
}

/** Reads one line and keeps it in a file of mode 0600 that is never on a disk; says its name. */
const KEEP_PASSWORD =
  'umask 077; IFS= read -r line && file=$(mktemp /dev/shm/pgpass.XXXXXX) && printf "%s\\n" "$line" > "$file" && printf "%s" "$file"';
/**
 * Nobody, in no group: what psql runs for a person must not reach Docker's socket and the root key. Any
 * other user may be in the group that owns the socket, whose number is that of another machine.
 */
const USER = '65534:65534';
/** There is no such file. */
const NO_PASSWORD = '/dev/shm/pgpass.none';
/** The file goes with psql, however that ends. */
const RUN_PSQL = 'trap \'rm -f "$PGPASSFILE"\' EXIT; trap : INT; psql "$@"';

export async function run(
  ports: CliPorts,
  cluster: string,
  args: readonly string[],
  options: PsqlOptions,
): Promise<ExitCode> {
  const { role, preview, superuser } = options;
  const access = ports.connect();
  const { store } = access;
  const { spec } = (await readSpec(store, cluster)).value;
  const state = await readState(store, cluster);
  const server =
    preview === true
      ? previewEnvironment(spec, state?.value.rehearsal ?? null)
      : libpqEnvironment(spec, state?.value ?? null, role);
  const credentials = await askLeader(ports, () =>
    superuser === true
      ? access.operator.superuser(cluster, ports.user)
      : access.operator.credentials(cluster),
  );
  // psql asks for a password that pgswarm does not know.
  const isKnown = credentials.isChanged !== true;
  const passFile = isKnown ? await keepPassword(ports, credentials) : NO_PASSWORD;
  const environment = [
    ...server,
    `PGUSER=${credentials.owner}`,
    `PGPASSFILE=${passFile}`,
    // Earlier versions of libpq do not know it.
    'PGREQUIREAUTH=scram-sha-256',
    // Statements may hold secrets, and the container is not the user's own.
    'PSQL_HISTORY=/dev/null',
    `TERM=${process.env['TERM'] ?? 'dumb'}`,
  ];
  const command = ['sh', '-c', RUN_PSQL, 'psql', ...args];
  // psql's own exit codes are passed on.
  const streams = ownStreams();
  const code = await access.execute({ command, environment, streams, user: USER });
  if (code === FAILED) noteLocalFiles(ports, cluster, args, options);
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
  const hint = psqlFileHint(command.join(' '), args);
  if (hint !== null) output.note(hint);
}

/** libpq's variables, so that every argument of psql stays the user's. */
export function libpqEnvironment(
  { cluster, servers, postgres }: Spec,
  state: Pick<ClusterState, 'primary' | 'restore'> | null,
  role: SessionRole,
): readonly string[] {
  const { primary = null, restore = null } = state ?? {};
  const isOnTrial = restore?.current != null;
  const names = servers
    .map(({ name }) => name)
    .filter((name) => !isOnTrial || name === restore.server)
    .toSorted((a, b) => Number(b === primary) - Number(a === primary));
  const ordered = role === 'rw' ? names : names.toReversed();
  return [
    `PGHOST=${ordered.map((name) => serviceName(cluster, name)).join(',')}`,
    `PGPORT=${POSTGRES_PORT}`,
    `PGDATABASE=${postgres.database}`,
    `PGTARGETSESSIONATTRS=${isOnTrial ? 'any' : SESSION_ATTRIBUTES[role]}`,
    'PGCONNECT_TIMEOUT=2',
    'PGAPPNAME=pgswarm psql',
  ];
}

/** The same of the one server that keeps the copy. */
export function previewEnvironment(
  { cluster, postgres }: Spec,
  rehearsal: TrialTask | null,
): readonly string[] {
  if (rehearsal?.begun == null || rehearsal.request.kind !== 'preview') {
    const sentence = `There is no preview of ${cluster}. Make one: pgswarm restore ${cluster} --preview --time …`;
    throw refusal('NoPreview', sentence);
  }
  return [
    `PGHOST=${serviceName(cluster, rehearsal.begun.server)}`,
    `PGPORT=${PREVIEW_PORT}`,
    `PGDATABASE=${postgres.database}`,
    // There is no other server to try, and a copy comes after everything else on a busy machine.
    'PGCONNECT_TIMEOUT=30',
    'PGAPPNAME=pgswarm psql',
  ];
}

async function keepPassword(
  { connect }: CliPorts,
  { owner, password }: Credentials,
): Promise<string> {
  const stdin = new PassThrough();
  stdin.end(`*:*:*:${escaped(owner)}:${escaped(password)}\n`);
  const said = collector();
  const complaint = collector();
  const streams = { stdin, stdout: said.stream, stderr: complaint.stream, terminal: null };
  const code = await connect().execute({
    command: ['sh', '-c', KEEP_PASSWORD],
    environment: [],
    streams,
    user: USER,
  });
  if (code === 0) return said.text();
  const sentence = `The password could not be kept in the operator's container: ${complaint.text()}`;
  throw refusal('PasswordFile', sentence);
}

/** PostgreSQL manual, 34.16 "The Password File". */
const escaped = (text: string): string => text.replaceAll(/[\\:]/g, '\\$&');

function collector(): { readonly stream: Writable; readonly text: () => string } {
  const chunks: Buffer[] = [];
  const stream = new Writable({
    write: (chunk: Buffer, _, done) => {
      chunks.push(chunk);
      done();
    },
  });
  return { stream, text: () => Buffer.concat(chunks).toString().trim() };
}

/** A terminal is passed through as it is: psql edits lines, completes and pages by itself. */
function ownStreams(): ExecutionStreams {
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
