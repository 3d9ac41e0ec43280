/** A hung volume must not block the event loop of the instance manager or the watchdog. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';

const SOURCES = join(__dirname, '../../src');
const BLOCKING_IMPORT = /Sync\b[^}]*\} from 'node:fs'|from 'node:child_process'/;

const EXCEPTIONS: Readonly<Record<string, string>> = {
  'adapters/postgres/postmaster.ts': 'must see PostgreSQL exit while the spawn thread is blocked',
  'adapters/postgres/processes.ts': 'reads only symbolic links in /proc',
  'instance/archive/marker-files.ts': 'writes only to the run directory',
  'instance/backup/verify-tar-program.ts': 'runs in a process of its own',
  'instance/cluster-keys.ts': 'writes only to a memory-backed directory',
  'instance/lease/watchdog-process.ts': 'writes only to its standard streams',
  'instance/lease/watchdog.ts': 'must send deadlines while the spawn thread is blocked',
  'instance/restore/download-dump.ts': 'runs only in the CLI',
};

describe('the instance manager', () => {
  it('uses asynchronous file access and spawnChild outside of dedicated threads', () => {
    const offenders = readdirSync(SOURCES, { recursive: true, encoding: 'utf8' })
      .filter((path) => /^(instance|adapters\/(postgres|remote|tls))\/.*\.ts$/.test(path))
      .filter((path) => !(path in EXCEPTIONS))
      .filter((path) => {
        const text = readFileSync(join(SOURCES, path), 'utf8');
        return BLOCKING_IMPORT.test(text) && !text.includes("from 'node:worker_threads'");
      });
    expect(offenders).to.deep.equal([]);
  });
});
