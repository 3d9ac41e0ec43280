/** A root key rotation, with the steps that `pgswarm root-key` takes for one cluster. */
import { eventually } from '../../support/eventually';
import { findOwnerLogin, IMPORTED_PASSWORD, OWNER, readState } from '../checks/owner-login';
import { Difference, type Life } from '../life';
import { command, DONE, type Action } from './action';

async function untilKeyIs(life: Life, expected: string | undefined): Promise<void> {
  await life.place.replaceLeader();
  await eventually(async () => {
    const { key } = await readState(life.place);
    if (key !== expected) throw new Difference(`the rotation stalled:\n${await life.statusText()}`);
  });
}

export const KEY_ROTATION: Action = {
  requests: ['keyRotation'],
  prepare: async ({ life }) => {
    const { place } = life;
    const previous = await findOwnerLogin(place);
    return {
      begin: async () => {
        life.say('rotating the root key');
        place.keys.beginRotation();
        await untilKeyIs(life, place.keys.fingerprints.next);
        return DONE;
      },
      end: async () => {
        await command(life, 'password', OWNER, '--finish');
        place.keys.finishRotation();
        await untilKeyIs(life, undefined);
        if (previous[1] === IMPORTED_PASSWORD) return;
        if (await place.acceptsLogin(life.primary, ...previous)) {
          throw new Difference('the previous password is still accepted');
        }
      },
    };
  },
};
