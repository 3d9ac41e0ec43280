/**
 * Rules for root key rotation. Every server first receives the next keys and passwords alongside
 * the current ones. All servers then switch together, and the old keys are removed when the user
 * finishes the rotation.
 */
import { type ObservedSecret } from '../observation';
import { type ClusterView } from '../situation';
import { recordKeyRotation, completeKeyRotation } from '../transitions/credentials';
import { isEndpointDrifted } from './endpoints';
import { stateUpdateSteps, rule, type Rule } from './rule';
import {
  isKeySwitchPending,
  describePendingServiceUpdate,
  keyRotationObstacle,
} from '../servers/key-rotation';

/** Whether this operator has the key that the servers use. */
export const operatorHasActiveKey = ({
  state,
  situation: { fingerprints },
}: ClusterView): boolean =>
  state.key === undefined ||
  fingerprints === null ||
  [fingerprints.control, fingerprints.next].includes(state.key);

/** Whether the key to which the servers switched is now the operator's only key. */
const isRotationComplete = ({ state, situation: { fingerprints } }: ClusterView): boolean =>
  state.key !== undefined &&
  fingerprints?.next === undefined &&
  fingerprints?.control === state.key;

/** The roles whose password pgswarm generated. Passwords set by users or from secrets are kept. */
function rolesToRotate({ spec, primary }: ClusterView): readonly string[] {
  const { isPasswordChanged = false, declared } = primary?.report ?? {};
  const changed = declared?.passwordsChanged ?? [];
  const { owner } = spec.postgres;
  return [
    ...(isPasswordChanged ? [] : [owner]),
    ...(spec.roles ?? [])
      .filter(({ password, passwordSecret }) => password !== 'none' && passwordSecret === undefined)
      .map(({ name }) => name),
  ].filter((role) => !changed.includes(role));
}

const KEY_SECRET = /^pgswarm\.[^.]+\.(control|replication|owner|endpoint|next)\.[^.]+$/;

/** The secrets of old keys that no service references any more. */
function findUnusedSecrets(view: ClusterView): readonly ObservedSecret[] | null {
  const { swarm, desired } = view;
  if (swarm === null || desired === null) return null;
  const wanted = new Set(
    [...desired.secrets, ...(desired.endpoints === null ? [] : [desired.endpoints.secret])].map(
      ({ name }) => name,
    ),
  );
  const former = swarm.secrets.filter(({ name }) => KEY_SECRET.test(name) && !wanted.has(name));
  if (
    former.length === 0 ||
    describePendingServiceUpdate(view) !== null ||
    isEndpointDrifted(view)
  ) {
    return null;
  }
  const used = JSON.stringify(swarm.services.map(({ spec }) => spec));
  const left = former.filter(({ name }) => !used.includes(`"${name}"`));
  return left.length === 0 ? null : left;
}

export const keyRules: readonly Rule[] = [
  rule<true>({
    id: 'keys-unknown',
    section: 'keys',
    about:
      'The servers use a root key that this operator does not have, so the operator leaves their services and secrets unchanged.',
    when: (view) => (operatorHasActiveKey(view) ? null : true),
    because: (_, { spec }) =>
      `the servers in cluster ${spec.cluster} use a root key that this operator does not have. An operator with that key will take over once all operators are updated`,
    condition: { type: 'ObjectsReady', reason: 'KeysUnknown' },
  }),
  rule<string>({
    id: 'keys-wait',
    section: 'keys',
    about: 'A root key rotation is in progress, but the cluster cannot switch to the new key yet.',
    when: keyRotationObstacle,
    because: (obstacle) => `the new root key is not in use yet: ${obstacle}`,
    condition: { type: 'UpToDate', reason: 'KeysWait' },
  }),
  rule<string>({
    id: 'keys-use',
    section: 'keys',
    about:
      'Switches to the new keys and rotates the generated passwords once every server has received the keys.',
    when: (view) =>
      isKeySwitchPending(view) && keyRotationObstacle(view) === null
        ? (view.situation.fingerprints?.next ?? null)
        : null,
    because: () => 'every server has the keys derived from the new root key',
    steps: (key, view) =>
      stateUpdateSteps(recordKeyRotation(view.state, key, rolesToRotate(view)), {
        summary: 'switch to the new root key',
        message:
          'switched to the new root key and rotated the generated passwords; the previous passwords remain valid',
      }),
  }),
  rule<true>({
    id: 'keys-over',
    section: 'keys',
    about:
      'Completes a root key rotation once the previous keys have been removed from all servers.',
    when: (view) =>
      isRotationComplete(view) &&
      describePendingServiceUpdate(view) === null &&
      !isEndpointDrifted(view)
        ? true
        : null,
    because: () => 'the previous keys have been removed from all servers',
    steps: (_, { state }) =>
      stateUpdateSteps(completeKeyRotation(state), {
        summary: 'complete the root key rotation',
        message: 'root key rotation completed: the previous keys were removed from all servers',
      }),
  }),
  rule<readonly ObservedSecret[]>({
    id: 'secrets-remove',
    section: 'keys',
    about: 'Removes the secrets that contain the previous keys once no service uses them.',
    when: findUnusedSecrets,
    because: (left) =>
      `these secrets are no longer in use: ${left.map(({ name }) => name).join(', ')}`,
    steps: (left) => left.map(({ id, name }) => ({ kind: 'remove-secret', id, name })),
  }),
];
