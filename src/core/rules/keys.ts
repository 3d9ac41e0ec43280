/**
 * Rules for root key rotation. Every server first receives the next keys and passwords alongside
 * the current ones. All servers then switch together, and the old keys are removed when the user
 * finishes the rotation.
 */
import { type SecretSeen } from '../observation';
import { type View } from '../situation';
import { keyRotated, keyRotationFinished } from '../transitions/credentials';
import { isEndpointDrifted } from './endpoints';
import { recorded, rule, type Rule } from './rule';
import { isToBeUsed, missingAnywhere, keyObstacle } from '../servers/key-rotation';

/** Whether this operator has the key that the servers use. */
export const knowsKey = ({ state, situation: { fingerprints } }: View): boolean =>
  state.key === undefined ||
  fingerprints === null ||
  [fingerprints.control, fingerprints.next].includes(state.key);

/** Whether the next keys have become the operator's current and only keys. */
const isOver = ({ state, situation: { fingerprints } }: View): boolean =>
  state.key !== undefined &&
  fingerprints?.next === undefined &&
  fingerprints?.control === state.key;

/** The roles whose password pgswarm generated. Passwords set by users or from secrets are kept. */
function rolesToRotate({ spec, primary }: View): readonly string[] {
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
function leftSecrets(view: View): readonly SecretSeen[] | null {
  const { swarm, desired } = view;
  if (swarm === null || desired === null) return null;
  const wanted = new Set(
    [...desired.secrets, ...(desired.endpoints === null ? [] : [desired.endpoints.secret])].map(
      ({ name }) => name,
    ),
  );
  const former = swarm.secrets.filter(({ name }) => KEY_SECRET.test(name) && !wanted.has(name));
  if (former.length === 0 || missingAnywhere(view) !== null || isEndpointDrifted(view)) return null;
  const used = JSON.stringify(swarm.services.map(({ spec }) => spec));
  const left = former.filter(({ name }) => !used.includes(`"${name}"`));
  return left.length === 0 ? null : left;
}

export const keyRules: readonly Rule[] = [
  rule<true>({
    id: 'keys-unknown',
    section: 'keys',
    about: 'The servers use keys of another root key than this operator has: nothing is changed.',
    when: (view) => (knowsKey(view) ? null : true),
    because: (_, { spec }) =>
      `the servers of ${spec.cluster} use another root key than this operator: one that has it takes over as soon as all operators are updated`,
    condition: { type: 'ObjectsReady', reason: 'KeysUnknown' },
  }),
  rule<string>({
    id: 'keys-wait',
    section: 'keys',
    about: 'The root key is being changed, and something is in the way of using the next one.',
    when: keyObstacle,
    because: (obstacle) => `the next root key is not used yet: ${obstacle}`,
    condition: { type: 'UpToDate', reason: 'KeysWait' },
  }),
  rule<string>({
    id: 'keys-use',
    section: 'keys',
    about:
      'Every server has the next keys, too: from now on they are used, and clients get new passwords.',
    when: (view) =>
      isToBeUsed(view) && keyObstacle(view) === null
        ? (view.situation.fingerprints?.next ?? null)
        : null,
    because: () => 'every server has the keys of the next root key',
    steps: (key, view) =>
      recorded(keyRotated(view.state, key, rolesToRotate(view)), {
        summary: 'use the next keys',
        message:
          'the keys of the next root key are used, and every login has a new password; the one from before still works',
      }),
  }),
  rule<true>({
    id: 'keys-over',
    section: 'keys',
    about: 'No server has the keys from before any more.',
    when: (view) =>
      isOver(view) && missingAnywhere(view) === null && !isEndpointDrifted(view) ? true : null,
    because: () => 'no server has the keys from before any more',
    steps: (_, { state }) =>
      recorded(keyRotationFinished(state), {
        summary: 'end the change of keys',
        message: 'the root key was changed: no server has the keys from before any more',
      }),
  }),
  rule<readonly SecretSeen[]>({
    id: 'secrets-remove',
    section: 'keys',
    about: 'Secrets with keys from before are left, and nobody has them any more.',
    when: leftSecrets,
    because: (left) => `nobody has ${left.map(({ name }) => name).join(', ')} any more`,
    steps: (left) => left.map(({ id, name }) => ({ kind: 'remove-secret', id, name })),
  }),
];
