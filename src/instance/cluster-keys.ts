/**
 * The keys and passwords shared by all servers of a cluster. During a key rotation there are two
 * sets. Both are accepted, and the operator decides when to start using the new one.
 */
import { readFile } from 'node:fs/promises';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fingerprint } from '../adapters/keys';
import { OperatingError } from '../core/base/errors';
import { REPLICATION_ROLE } from '../core/base/names';
import { type Assignment } from '../core/model/protocol';

export interface ServerSecrets {
  readonly control: Buffer;
  readonly replication: string;
  readonly owner: string;
}

export class ClusterKeys implements ServerSecrets {
  readonly #current: ServerSecrets;
  readonly #next: ServerSecrets | null;
  readonly #nextFingerprint: string | null;
  #isNextInUse = false;
  /** The password files to update during a key rotation. */
  readonly #passfiles: string[] = [];

  constructor(present: ServerSecrets, next: ServerSecrets | null) {
    this.#current = present;
    this.#next = next;
    this.#nextFingerprint = next === null ? null : fingerprint(next.control.toString('hex'));
  }

  get control(): Buffer {
    return this.#inUse.control;
  }

  get replication(): string {
    return this.#inUse.replication;
  }

  get owner(): string {
    return this.#inUse.owner;
  }

  /** All accepted control keys, newest first. */
  get controls(): readonly Buffer[] {
    return [this.#next, this.#current].filter((each) => each !== null).map((each) => each.control);
  }

  /**
   * The key from which certificates are derived. The old key stays in use until a rotation ends,
   * because clients still verify servers against certificates derived from it.
   */
  get certificateKey(): Buffer {
    return this.#current.control;
  }

  /** Registers password files to be rewritten when the active password changes. */
  registerPasswordFiles(...passfiles: readonly string[]): void {
    this.#passfiles.push(...passfiles);
  }

  /** Selects the keys that the operator has assigned. */
  use({ activeKey }: Pick<Assignment['settings'], 'activeKey'>): void {
    const isNext = activeKey === this.#nextFingerprint;
    if (isNext === this.#isNextInUse) return;
    this.#isNextInUse = isNext;
    for (const path of this.#passfiles) rewrite(path, formatPgpassEntry(this));
  }

  get #inUse(): ServerSecrets {
    return this.#isNextInUse ? (this.#next ?? this.#current) : this.#current;
  }
}

/** A password file entry for the replication role (manual: "The Password File"). */
export const formatPgpassEntry = ({ replication }: Pick<ServerSecrets, 'replication'>): string =>
  `*:*:*:${REPLICATION_ROLE}:${replication}\n`;

/**
 * Overwrites a password file in place. A missing file is not created, because a standby that has
 * detached from its upstream must not have a password file. No truncation is needed, since all
 * passwords have the same length.
 */
function rewrite(path: string, text: string): void {
  try {
    writeFileSync(path, text, { flag: 'r+' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/**
 * Reads the hex-encoded control key and two passwords from the mounted Swarm secrets. During a key
 * rotation, also reads their replacements.
 */
export async function readClusterKeys(directory: string): Promise<ClusterKeys> {
  const read = async (name: string): Promise<string> => {
    const value = (await readFile(join(directory, name), 'utf8')).trim();
    if (value !== '') return value;
    throw new OperatingError('fatal', 'SecretMissing', `the secret ${name} is empty`);
  };
  const next = await read('next').catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
    throw error;
  });
  const present = {
    control: await read('control'),
    replication: await read('replication'),
    owner: await read('owner'),
  };
  return new ClusterKeys(
    parseSecrets(present),
    next === null ? null : parseSecrets(JSON.parse(next) as typeof present),
  );
}

const parseSecrets = ({
  control,
  replication,
  owner,
}: Readonly<Record<keyof ServerSecrets, string>>): ServerSecrets => ({
  control: Buffer.from(control, 'hex'),
  replication,
  owner,
});
