/** Logs in as the database owner, with the password that `pgswarm connect` would print. */
import { decodeControlKey, deriveRolePassword } from '../../../src/adapters/keys';
import { stateRecordName } from '../../../src/core/base/names';
import { loginName } from '../../../src/core/databases/logins';
import { type ClusterState } from '../../../src/core/model/state';
import { CLUSTER, type Place } from '../place/place';
import { findSecrets } from '../place/root-keys';

export const OWNER = 'app';
/** An import copies the owner's password from its source, and rotations leave it unchanged. */
export const IMPORTED_PASSWORD = 'imported';

export type Login = readonly [user: string, password: string];

export const readState = async ({ store }: Place): Promise<ClusterState> =>
  (await store.read<ClusterState>(stateRecordName(CLUSTER)))!.value;

export async function findOwnerLogin(place: Place): Promise<Login> {
  if (place.status()?.import != null) return [OWNER, IMPORTED_PASSWORD];
  const { key, logins } = await readState(place);
  const secrets = findSecrets(key ?? '') ?? place.keys.current;
  const login = logins?.[OWNER];
  if (login === undefined) return [OWNER, secrets.owner];
  const password = deriveRolePassword(decodeControlKey(secrets), OWNER, login.number);
  return [loginName(OWNER, login), password];
}

export const acceptsOwner = async (place: Place, server: string): Promise<boolean> =>
  await place.acceptsLogin(server, ...(await findOwnerLogin(place)));
