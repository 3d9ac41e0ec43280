/** Rotation of the owner's password. */
import { expect } from 'chai';
import { stateRecordName } from '../../../src/core/base/names';
import { type ClusterState } from '../../../src/core/model/state';
import { deriveRolePassword } from '../../../src/adapters/keys';
import { loginName } from '../../../src/core/databases/logins';
import { eventually } from '../../support/eventually';
import { OWNER } from '../checks/owner-login';
import { Difference, type Life } from '../life';
import { CLUSTER } from '../place/place';
import { CONTROL_KEY, OWNER_PASSWORD } from '../place/root-keys';
import { type Random } from '../../sim/kernel/random';
import { ordinarily, type Verb } from './verb';

/** Starts a rotation, finishes one, or does both. */
async function password(life: Life, random: Random): Promise<void> {
  const { login = { number: 0, isOverlapping: false } } = life.model;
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
  if (login === undefined) return;
  const revoked = login.number - (login.isOverlapping ? 2 : 1);
  // A restore brings back old passwords until the primary has reconciled the roles.
  await eventually(async () => {
    await expectLogin(life, login.number, true);
    if (revoked >= 0) await expectLogin(life, revoked, false);
  });
}

/** A recreated cluster records the same rotation as before, and accepts the same passwords. */
export async function checkInheritedPasswords(life: Life): Promise<void> {
  const { login } = life.model;
  await eventually(async () => {
    const state = (await life.place.store.read<ClusterState>(stateRecordName(CLUSTER)))?.value;
    expect(state?.inheritedPasswords).to.equal('recorded');
    expect(state?.logins?.[OWNER]).to.deep.equal(login);
  });
  const { number = 0, isOverlapping = false } = login ?? {};
  await expectLogin(life, number, true);
  if (number > 0) await expectLogin(life, number - 1, isOverlapping);
  if (number > 1) await expectLogin(life, 0, false);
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
    weight: ordinarily(2),
    act: password,
  },
};
