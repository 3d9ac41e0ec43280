/** Runs the client programs of a load against the local server, as the superuser. */
import { pipeline } from 'node:stream/promises';
import { text } from 'node:stream/consumers';
import { buildSessionOptions } from '../../../core/postgres/session';
import { spawnChild } from '../../child-process/spawn';
import { type LocalPostgresAddress } from '../local-connection';
import { detectPostgresMajorVersion } from '../new-data-directory';
import { buildProgramEnvironment } from '../programs';
import { type ClientRunner } from './client';

export const createLocalClient =
  ({ socketDirectory, port }: LocalPostgresAddress, binDirectory: string): ClientRunner =>
  async ({ script, database, input }) => {
    const inherited = buildProgramEnvironment();
    const child = spawnChild('sh', ['-c', script], {
      stdio: ['pipe', 'pipe', 'pipe'],
      env: {
        ...inherited,
        PATH: [binDirectory, inherited['PATH']].filter(Boolean).join(':'),
        PGHOST: socketDirectory,
        PGPORT: String(port),
        PGUSER: 'postgres',
        PGDATABASE: database,
        PGOPTIONS: buildSessionOptions('program', await detectPostgresMajorVersion(binDirectory)),
      },
    });
    const closed = new Promise<number>((resolve, reject) => {
      child.on('error', reject);
      child.on('close', () => resolve(child.exitCode ?? 1));
    });
    // A program that fails stops reading its input. Its exit status then reports the failure.
    const written = pipeline(input, child.stdin).catch(() => undefined);
    const [code, stdout, stderr] = await Promise.all([
      closed,
      text(child.stdout),
      text(child.stderr),
      written,
    ]);
    return { code, stdout, stderr };
  };
