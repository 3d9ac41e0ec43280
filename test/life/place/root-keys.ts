/** The root keys of a local installation. Each rotation selects the next of a few fixed keys. */
import { computeSecretFingerprints, type ClusterSecrets } from '../../../src/adapters/keys';
import { type KeyFingerprints } from '../../../src/core/base/names';

/** Signs the messages between the operator and the instances, until the first rotation. */
export const CONTROL_KEY = Buffer.alloc(32, 7);
export const OWNER_PASSWORD = 'owner';

/** Saved clusters contain these names. */
const FIRST_FINGERPRINTS = { control: 'c0', replication: 'r0', owner: 'o0', endpoint: 'e0' };

/** An instance manager requires replication passwords of equal length. */
const GENERATIONS: readonly ClusterSecrets[] = 'n 1 2 3 4 5 6 7 8 9'
  .split(' ')
  .map((mark, index) => ({
    control: Buffer.alloc(32, 7 + index).toString('hex'),
    replication: `replicatio${mark}`,
    owner: index === 0 ? OWNER_PASSWORD : `owner${mark}`,
    endpoint: `endpoint${mark}`,
  }));

const fingerprintsOf = (secrets: ClusterSecrets): KeyFingerprints =>
  secrets === GENERATIONS[0] ? FIRST_FINGERPRINTS : computeSecretFingerprints(secrets);

/** Finds the secrets to which one of these fingerprints belongs. */
export const findSecrets = (fingerprint: string): ClusterSecrets | undefined =>
  GENERATIONS.find((each) => Object.values(fingerprintsOf(each)).includes(fingerprint));

export class RootKeys {
  #generation = 0;
  #isRotating = false;

  get current(): ClusterSecrets {
    return GENERATIONS[this.#generation]!;
  }

  get fingerprints(): KeyFingerprints {
    const next = this.#isRotating ? { next: fingerprintsOf(this.#next).control } : {};
    return { ...fingerprintsOf(this.current), ...next };
  }

  /** The valid control keys, newest first. */
  get controlKeys(): readonly Buffer[] {
    const valid = this.#isRotating ? [this.#next, this.current] : [this.current];
    return valid.map(({ control }) => Buffer.from(control, 'hex'));
  }

  beginRotation(): void {
    this.#isRotating = true;
  }

  finishRotation(): void {
    this.#generation += 1;
    this.#isRotating = false;
  }

  get #next(): ClusterSecrets {
    return GENERATIONS[this.#generation + 1]!;
  }
}
