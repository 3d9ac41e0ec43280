/** Runs pgBackRest's `archive-push` for comparison, if pgBackRest and PostgreSQL are installed. */
import { execFile } from 'node:child_process';
import { chmod, chown, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type Compression } from '../../src/core/backups/archive/stored-files';
import { findBinDirectory, runAs } from '../integration/support/instance-process';

const run = promisify(execFile);
const types: Readonly<Record<Compression, string>> = {
  none: 'none',
  gzip: 'gz',
  lz4: 'lz4',
  zstd: 'zst',
};

export class PgBackRest {
  readonly #place: string;

  private constructor(place: string) {
    this.#place = place;
  }

  /** Creates the data directory that a stanza needs. Returns null if either program is missing. */
  static async prepare(place: string): Promise<PgBackRest | null> {
    const binDirectory = findBinDirectory();
    const identity = runAs();
    const isInstalled = await run('pgbackrest', ['version']).catch(() => null);
    if (isInstalled === null || binDirectory === null || identity === null) return null;
    const home = join(place, 'pgbackrest');
    await mkdir(home);
    await chmod(place, 0o755);
    const { uid = process.getuid?.() ?? 0, gid = process.getgid?.() ?? 0 } = identity;
    await chown(home, uid, gid);
    await run(join(binDirectory, 'initdb'), ['-D', join(home, 'data'), '--no-sync'], { uid, gid });
    return new PgBackRest(place);
  }

  /** Creates an empty repository. */
  async begin(): Promise<void> {
    await this.end();
    await run('pgbackrest', [...this.#options, '--no-online', 'stanza-create']);
  }

  async end(): Promise<void> {
    const home = join(this.#place, 'pgbackrest');
    for (const name of ['repo', 'log', 'lock']) {
      await rm(join(home, name), { recursive: true, force: true });
      await mkdir(join(home, name));
    }
  }

  /** Returns the command that archives a single segment, without `archive-async`. */
  command(compression: Compression, name: string): readonly string[] {
    const path = join(this.#place, 'pg_wal', name);
    const given = [
      `--compress-type=${types[compression]}`,
      ...['--no-archive-header-check', '--no-archive-mode-check'],
    ];
    return ['pgbackrest', ...this.#options, ...given, 'archive-push', path];
  }

  get #options(): readonly string[] {
    const home = join(this.#place, 'pgbackrest');
    return [
      ...['--no-config', '--stanza=bench', `--pg1-path=${join(home, 'data')}`],
      `--repo1-path=${join(home, 'repo')}`,
      ...[`--log-path=${join(home, 'log')}`, `--lock-path=${join(home, 'lock')}`],
      ...['--log-level-console=off', '--log-level-file=off', '--log-level-stderr=error'],
    ];
  }
}
