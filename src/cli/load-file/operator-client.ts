/** Runs the client programs in the operator's container, like `pgswarm psql --superuser`. */
import { Writable } from 'node:stream';
import { buildSessionOptions } from '../../core/postgres/session';
import { type Spec } from '../../core/spec/spec';
import { readState } from '../cluster';
import { buildLibpqEnvironment, PSQL_UID_GID, writePasswordFile } from '../commands/psql';
import { queryLeaderWithRetry } from '../operator/leader';
import { type CliPorts } from '../ports';
import { type ClientRunner } from './client';

const MAX_ERROR_BYTES = 4000;

export const createOperatorClient =
  (ports: CliPorts, spec: Spec): ClientRunner =>
  async ({ script, database, input }) => {
    const access = ports.connect();
    // A login is valid for only ten minutes, so each program gets its own.
    const login = await queryLeaderWithRetry(ports, () =>
      access.operator.superuser(spec.cluster, ports.user),
    );
    // Standbys reject the login, and libpq tries no further host after that.
    const state = (await readState(access.store, spec.cluster))?.value ?? null;
    const options = buildSessionOptions('program', state?.postgresVersion ?? spec.postgres.version);
    const environment = [
      ...buildLibpqEnvironment({ ...spec, postgres: { ...spec.postgres, database } }, state, 'rw'),
      `PGUSER=${login.owner}`,
      `PGPASSFILE=${await writePasswordFile(ports, login)}`,
      'PGREQUIREAUTH=scram-sha-256',
      `PGOPTIONS=${options}`,
    ];
    const [stdout, stderr] = [collect(Infinity), collect(MAX_ERROR_BYTES)];
    const code = await access.execute({
      command: ['sh', '-c', `trap 'rm -f "$PGPASSFILE"' EXIT; (${script})`],
      environment,
      streams: { stdin: input, stdout: stdout.stream, stderr: stderr.stream, terminal: null },
      user: PSQL_UID_GID,
    });
    return { code, stdout: stdout.text(), stderr: stderr.text() };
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
