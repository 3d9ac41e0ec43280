/** Runs `pgswarm load` between two plain PostgreSQL servers. */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { type ClientRunner } from '../../../src/adapters/postgres/load/client';
import { openDumpPath, openDumpStream, withInputContext } from '../../../src/cli/load-file/input';
import { loadFile } from '../../../src/cli/load-file/load-file';
import { type LoadFileOptions } from '../../../src/cli/load-file/target';
import { ImportSource } from './import-source';
import { buildSessionOptions } from '../../../src/core/postgres/session';
import { detectPostgresMajorVersion } from '../../../src/adapters/postgres/new-data-directory';

export class FileLoader {
  readonly root: string;
  readonly source: ImportSource;
  readonly target: ImportSource;
  readonly #binDirectory: string;
  #version: Promise<number> | undefined;
  /** What the last load has printed. */
  notes: string[] = [];

  /** The target has the role and the database `app`. `targetBin` selects its version. */
  static async start(binDirectory: string, targetBin = binDirectory): Promise<FileLoader> {
    const root = mkdtempSync(join(tmpdir(), 'pgswarm-load-'));
    chmodSync(root, 0o755);
    const source = await ImportSource.start(join(root, 'source'), binDirectory);
    const target = await ImportSource.start(join(root, 'target'), binDirectory, targetBin);
    await target.sql("create role app login; create role loader login superuser password 'loader'");
    await target.sql('create database app owner app');
    return new FileLoader(root, source, target, binDirectory);
  }

  private constructor(
    root: string,
    source: ImportSource,
    target: ImportSource,
    binDirectory: string,
  ) {
    this.root = root;
    this.source = source;
    this.target = target;
    this.#binDirectory = binDirectory;
  }

  /** Runs a shell command in `root`, with the source as the default server. */
  readonly dump = (command: string): Buffer =>
    execFileSync('sh', ['-c', command], {
      env: this.#environment(this.source),
      cwd: this.root,
      maxBuffer: Infinity,
    });

  readonly runner: ClientRunner = async ({ script, database, input }) => {
    const version = await (this.#version ??= detectPostgresMajorVersion(this.#binDirectory));
    const login = {
      PGUSER: 'loader',
      PGPASSWORD: 'loader',
      PGDATABASE: database,
      PGOPTIONS: buildSessionOptions('program', version),
    };
    const child = spawn('sh', ['-c', script], {
      env: { ...this.#environment(this.target), ...login },
    });
    // The program exits at its first error, and the exit code reports that.
    input.pipe(child.stdin.on('error', () => undefined));
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, 'exit'),
    ]);
    return { code: child.exitCode ?? 1, stdout, stderr };
  };

  get options(): LoadFileOptions {
    return {
      ...{
        runner: this.runner,
        id: 'test',
        owner: 'app',
        database: 'app',
        isDatabaseChosen: false,
      },
      ...{ cluster: 'orders', replace: true, keepsOwners: true, allowsSuperusers: false },
      note: (note: string) => void this.notes.push(note),
    };
  }

  /** Returns the loaded databases, or the error message. A string is a path within `root`. */
  readonly load = async (
    file: Buffer | string,
    changes: Partial<LoadFileOptions> = {},
  ): Promise<string> => {
    this.notes = [];
    return await withInputContext(async (context) => {
      const input = await (typeof file === 'string'
        ? openDumpPath(join(this.root, file), context)
        : openDumpStream(Readable.from([file]), context));
      return (await loadFile(input, { ...this.options, ...changes })).join();
    }).catch(String);
  };

  async stop(): Promise<void> {
    await Promise.all([this.source.stop(), this.target.stop()]);
    rmSync(this.root, { recursive: true, force: true });
  }

  #environment({ port }: ImportSource): NodeJS.ProcessEnv {
    return {
      PATH: `${this.#binDirectory}:${process.env['PATH']}`,
      ...{ PGHOST: '127.0.0.1', PGPORT: String(port), PGUSER: 'admin' },
    };
  }
}
