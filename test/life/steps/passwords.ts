/** Rotation of the owner's password. */
import { deriveRolePassword } from '../../../src/adapters/keys';
import { loginName } from '../../../src/core/postgres/logins';
import { eventually } from '../../support/eventually';
import { Difference, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { CONTROL_KEY, OWNER_PASSWORD } from '../place/secrets';
import { type Random } from '../../sim/kernel/random';
import { ordinarily, type Verb } from './verb';

const OWNER = 'app';

/** Starts a rotation, finishes one, or does both. */
async function password(life: Life, random: Random): Promise<void> {
  const { login = { number: 0, isOverlapping: false } } = life.model;
  if (login === 'unknown') return;
  const number = login.isOverlapping ? login.number : login.number + 1;
  if (!login.isOverlapping) {
    await life.type('password', CLUSTER, OWNER, '--rotate');
    await expectLogin(life, number - 1, true);
    await expectLogin(life, number, true);
  }
  const isFinished = login.isOverlapping || random.chance(0.5);
  if (isFinished) {
    await life.type('password', CLUSTER, OWNER, '--finish');
    await expectLogin(life, number - 1, false);
  }
  life.model = { ...life.model, login: { number, isOverlapping: !isFinished } };
}

/** The current password works and the last revoked one does not, even after a failover or a restore. */
export async function checkPasswords(life: Life): Promise<void> {
  const { login } = life.model;
  if (login === undefined || login === 'unknown') return;
  const revoked = login.number - (login.isOverlapping ? 2 : 1);
  // A restore brings back old passwords until the primary has reconciled the roles.
  await eventually(async () => {
    await expectLogin(life, login.number, true);
    if (revoked >= 0) await expectLogin(life, revoked, false);
  });
}

async function expectLogin(life: Life, number: number, isValid: boolean): Promise<void> {
  const user = loginName(OWNER, { number, isOverlapping: false });
  const secret = number === 0 ? OWNER_PASSWORD : deriveRolePassword(CONTROL_KEY, OWNER, number);
  if ((await life.place.acceptsLogin(life.primary, user, secret)) === isValid) return;
  throw new Difference(
    `password ${number} of ${user} is ${isValid ? 'rejected' : 'still accepted'}`,
  );
}

export const PASSWORDS: Readonly<Record<string, Verb>> = {
  password: {
    weight: (model) => (model.login === 'unknown' ? 0 : ordinarily(2)(model)),
    act: password,
  },
};
