/**
 * Selects the PostgreSQL programs in an image that contains several major versions. All components
 * run them through one symbolic link, so the version can change without restarting the container.
 */
import { randomUUID } from 'node:crypto';
import { readdir, rename, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { fallbackIfNotFound, pathExists } from '../../adapters/files/missing';
import { readTextFileIfExists } from '../../adapters/postgres/durable-files';
import { detectPostgresMajorVersion } from '../../adapters/postgres/new-data-directory';
import { OperatingError } from '../../core/base/errors';
import { type InstanceEnvironment } from '../environment';

type Paths = Pick<InstanceEnvironment, 'binDirectory' | 'programsDirectory' | 'runDirectory'>;

export class InstalledPrograms {
  /** The directory of the selected version's programs. If empty, they are looked up in PATH. */
  readonly binDirectory: string;
  readonly versions: readonly number[];
  readonly #root: string;
  #version: number;

  /** Selects the version that is in PATH. */
  static async find(paths: Paths): Promise<InstalledPrograms> {
    const { binDirectory, programsDirectory, runDirectory } = paths;
    const version = await detectPostgresMajorVersion(binDirectory);
    const found = binDirectory === '' ? await listVersions(programsDirectory) : [];
    if (found.length < 2 || !found.includes(version)) {
      return new InstalledPrograms(programsDirectory, binDirectory, [version], version);
    }
    const link = join(runDirectory, 'bin');
    const programs = new InstalledPrograms(programsDirectory, link, found, version);
    await programs.select(version);
    return programs;
  }

  private constructor(root: string, bin: string, versions: readonly number[], version: number) {
    this.#root = root;
    this.binDirectory = bin;
    this.versions = versions;
    this.#version = version;
  }

  get version(): number {
    return this.#version;
  }

  /** Returns the programs of one version, regardless of the selection. */
  directoryOf(version: number): string {
    if (!this.versions.includes(version)) {
      const message = `this image does not contain PostgreSQL ${version}`;
      throw new OperatingError('refused', 'VersionMismatch', message);
    }
    return this.versions.length > 1 ? join(this.#root, String(version), 'bin') : this.binDirectory;
  }

  /** Does nothing if the version is not installed. PostgreSQL then reports the mismatch. */
  async select(version: number): Promise<void> {
    if (this.versions.length < 2 || !this.versions.includes(version)) return;
    // A restore and the archive can select a version at the same time.
    const temporary = `${this.binDirectory}.${randomUUID()}`;
    await symlink(this.directoryOf(version), temporary);
    await rename(temporary, this.binDirectory);
    this.#version = version;
  }

  async selectFor(dataDirectory: string): Promise<void> {
    if (this.versions.length < 2) return;
    const text = await readTextFileIfExists(join(dataDirectory, 'PG_VERSION'));
    if (text !== null) await this.select(Number(text));
  }
}

async function listVersions(root: string): Promise<readonly number[]> {
  const names = await readdir(root).catch(fallbackIfNotFound([]));
  const versions: number[] = [];
  for (const name of names.filter((each) => /^\d+$/.test(each))) {
    const server = join(root, name, 'bin', 'postgres');
    if (await pathExists(server)) versions.push(+name);
  }
  return versions.toSorted((a, b) => a - b);
}
