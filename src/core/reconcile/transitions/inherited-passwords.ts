/**
 * When a cluster is recreated from its own data, it keeps its existing passwords, even if the key
 * from which they were derived has been lost. A copy of a different cluster gets new passwords.
 */
import { withdrawRecomputation } from '../../migration/major-upgrade/recomputation';
import { type LoginRotation, type LoginRotations } from '../../postgres/types';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { selectUpgradeMemory } from '../../availability/recovery-files/identity';
import { type InstanceSettings } from '../../model/protocol';
import { acceptMajorUpgrade } from './major-upgrade';
import { isRestoringFromOwnBackup } from '../../backups/restore/bootstrap';

const restoresOwnData = (spec: Spec, { predecessor }: ClusterState): boolean =>
  isRestoringFromOwnBackup(spec) || predecessor?.recovery != null;

/**
 * Updates the state to keep the existing passwords if the cluster adopted existing volumes,
 * imported a server or restored its own data. `first` is the cluster state just after the initial primary has been
 * chosen.
 */
export function withInheritedPasswords(first: ClusterState, spec: Spec): ClusterState {
  const { predecessor } = first;
  const state = { ...first, predecessor: null };
  const isExisting = state.lastChange?.kind === 'adopted' || state.import !== null;
  if (!isExisting && !restoresOwnData(spec, first)) return state;
  const known = predecessor?.systemIdentifier === state.systemIdentifier ? predecessor : null;
  const next: ClusterState = {
    ...state,
    inheritedPasswords: 'pending',
    ...(known && { logins: known.logins ?? state.logins, ...selectUpgradeMemory(known) }),
  };
  // Only the cluster's own volumes have the data for an undo.
  if (isExisting) return next;
  const isDecided = next.majorUpgrade?.original === undefined;
  const decided = isDecided ? next : acceptMajorUpgrade(next, state.lastChange?.at ?? '');
  const isLatest = spec.bootstrap?.restore?.target.point.kind === 'latest';
  return isLatest ? decided : withdrawRecomputation(decided);
}

/**
 * Merges the password rotations found in the database with those in the state record. Either source
 * may be out of date.
 */
export function recordInheritedLogins(state: ClusterState, found: LoginRotations): ClusterState {
  const logins = new Map(Object.entries(state.logins ?? {}));
  for (const [role, login] of Object.entries(found)) {
    logins.set(role, laterRotation(logins.get(role) ?? login, login));
  }
  return {
    ...state,
    inheritedPasswords: 'recorded',
    ...(logins.size === 0 ? {} : { logins: Object.fromEntries(logins) }),
  };
}

function laterRotation(a: LoginRotation, b: LoginRotation): LoginRotation {
  if (a.number !== b.number) return a.number > b.number ? a : b;
  return a.isOverlapping ? b : a;
}

/** Whether the role's password might differ from the generated one without the operator knowing. */
export function isPasswordUnverified(view: ClusterView, role: string): boolean {
  const { spec, state, primary } = view;
  if (state.systemIdentifier === null) {
    const isImport = spec.bootstrap?.import !== undefined;
    return state.initializingServer === null || isImport || restoresOwnData(spec, state);
  }
  if (state.inheritedPasswords === 'pending') return true;
  if (role === spec.postgres.owner && isOwnerChanging(view)) return true;
  const isInherited = state.inheritedPasswords !== null;
  if (primary?.asPrimary == null) return isInherited;
  return (isInherited || isRotated(state, role)) && !hasPrimaryChecked(view, role);
}

/** Until a new owner is recorded, the password that would be printed is the first owner's. */
function isOwnerChanging({ spec, state, primary }: ClusterView): boolean {
  const { owner } = spec.postgres;
  const { checkedOwner = owner, loginsInData } = primary?.lastReport ?? {};
  return (
    !isRotated(state, owner) && (checkedOwner !== owner || loginsInData?.[owner]?.number === 0)
  );
}

const isRotated = ({ logins }: ClusterState, role: string): boolean =>
  Object.hasOwn(logins ?? {}, role);

function hasPrimaryChecked({ spec, state, primary }: ClusterView, role: string): boolean {
  const { declared, isPasswordChanged } = primary?.report ?? {};
  if (isRotated(state, role)) return declared?.loginsDone === JSON.stringify(state.logins);
  return role === spec.postgres.owner ? isPasswordChanged !== undefined : declared?.isDone === true;
}

export const buildPasswordSettings = ({
  logins,
  inheritedPasswords,
}: ClusterState): Pick<InstanceSettings, 'logins' | 'inheritedPasswords'> => ({
  ...(logins === null ? {} : { logins }),
  ...(inheritedPasswords === null ? {} : { inheritedPasswords }),
});

/** The command that opens restored data. pgswarm may not know a password that came with the data. */
export const buildInspectCommand = ({ cluster, inheritedPasswords }: ClusterState): string =>
  `pgswarm psql ${cluster}${inheritedPasswords === null ? '' : ' --superuser'}`;
