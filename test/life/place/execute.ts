/** Runs the programs that the CLI would run in an operator's container, connected through sockets. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type ExecRequest } from '../../../src/cli/operator/docker-exec';
import { type Credentials } from '../../../src/cli/ports';
import { AS_POSTGRES } from './container';

/** Peer authentication takes the place of the temporary superuser login. */
export const LOCAL_SUPERUSER: Credentials = { owner: 'postgres', database: 'app', password: '' };

interface Socket {
  readonly folder: string;
  readonly port: number;
}

export async function executeLocally(
  { command, environment, streams }: ExecRequest,
  socketOf: (server: string) => Socket,
): Promise<number> {
  const pairs = environment.map((line) => line.split(/=(.*)/s, 2) as [string, string]);
  // The programs connect through Unix sockets, which have neither passwords nor TLS.
  const local = pairs.filter(([name]) => !/^PG(REQUIREAUTH|SSLMODE|CHANNELBINDING)$/.test(name));
  const { PGHOST: hosts = '', ...variables } = Object.fromEntries(local);
  const sockets = (hosts.match(/pg\d(?=,|$)/g) ?? []).map(socketOf);
  const [program = '', ...options] = [...AS_POSTGRES, ...command];
  const child = spawn(program, options, {
    cwd: '/',
    env: {
      ...variables,
      PATH: process.env['PATH'],
      PGHOST: sockets.map(({ folder }) => folder).join(),
      PGPORT: sockets.map(({ port }) => port).join(),
    },
  });
  // A program that fails stops reading. Its exit status reports the failure.
  child.stdin.on('error', () => streams.stdin.unpipe());
  streams.stdin.pipe(child.stdin);
  child.stdout.pipe(streams.stdout, { end: false });
  child.stderr.pipe(streams.stderr, { end: false });
  const [code] = (await once(child, 'close')) as [number | null];
  return code ?? 137;
}
