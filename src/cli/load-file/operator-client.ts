/** Runs the client programs in the operator's container, like `pgswarm psql --superuser`. */
import { Writable } from 'node:stream';
import { errorMessage } from '../../core/base/errors';
import { buildSessionOptions } from '../../core/postgres/session';
import { type Spec } from '../../core/model/spec/spec';
import { readState } from '../cluster';
import {
  buildAuthenticationEnvironment,
  buildLibpqEnvironment,
  PSQL_UID_GID,
  writePasswordFile,
} from '../commands/psql';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';
import { type ClientRunner } from '../../adapters/postgres/load/client';

const MAX_ERROR_BYTES = 4000;
const KILLED_STATUS = 137;
const KILLED_HINT =
  "the program was killed, probably because the operator's container was replaced. Repeat the load";
const LOGIN_RENEWAL_MS = 3 * 60_000;
/** Detects a dead primary within a minute. libpq has no environment variables for these settings. */
const SERVICE = '[load] keepalives_idle=10 keepalives_interval=5 tcp_user_timeout=60000';
const PRELUDE = `export PGSERVICE=load PGSERVICEFILE="$PGPASSFILE.service"
trap 'rm -f "$PGPASSFILE" "$PGSERVICEFILE"' EXIT
echo '${SERVICE}' | tr ' ' '\\n' > "$PGSERVICEFILE"`;

export const createOperatorClient =
  (ports: CliPorts, spec: Spec): ClientRunner =>
  async ({ script, database, input }) => {
    const access = ports.connect();
    // A login is valid for only ten minutes, so each program gets its own.
    const requestLogin = async () =>
      await queryLeaderWithRetry(ports, () => access.operator.superuser(spec.cluster, ports.user));
    const login = await requestLogin();
    // Standbys reject the login, and libpq tries no further host after that.
    const state = (await readState(access.store, spec.cluster))?.value ?? null;
    const options = buildSessionOptions('program', state?.postgresVersion ?? spec.postgres.version);
    const environment = [
      ...buildLibpqEnvironment({ ...spec, postgres: { ...spec.postgres, database } }, state, 'rw'),
      `PGUSER=${login.owner}`,
      `PGPASSFILE=${await writePasswordFile(ports, login)}`,
      ...buildAuthenticationEnvironment(login.isEncrypted === true),
      `PGOPTIONS=${options}`,
    ];
    const [stdout, stderr] = [collect(Infinity), collect(MAX_ERROR_BYTES)];
    // A parallel pg_restore connects again after it has loaded the rows.
    const renewal = setInterval(() => {
      requestLogin().catch((error: unknown) => {
        ports.output.note(`Could not renew the superuser login; retrying: ${errorMessage(error)}`);
      });
    }, LOGIN_RENEWAL_MS);
    const code = await access
      .execute({
        command: ['sh', '-c', `${PRELUDE} && (${script})`],
        environment,
        streams: { stdin: input, stdout: stdout.stream, stderr: stderr.stream, terminal: null },
        user: PSQL_UID_GID,
      })
      .finally(() => clearInterval(renewal));
    const hint = code === KILLED_STATUS ? KILLED_HINT : '';
    return { code, stdout: stdout.text(), stderr: stderr.text() + hint };
  };

/** Keeps the last `maxBytes` that are written. */
function collect(maxBytes: number): { readonly stream: Writable; readonly text: () => string } {
  let bytes = Buffer.alloc(0);
  const stream = new Writable({
    write: (chunk: Buffer, _, done) => {
      bytes = Buffer.concat([bytes, chunk]).subarray(-maxBytes);
      done();
    },
  });
  return { stream, text: () => bytes.toString() };
}
