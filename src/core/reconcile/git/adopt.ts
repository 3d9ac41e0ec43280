/** Decides when `failback: adopt` should write the current primary to a cluster file. */
import { type SpecRecord } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { isDeclaredServer } from '../../availability/membership/members';

export interface GitWriteBack {
  readonly cluster: string;
  readonly from: string;
  readonly to: string;
  /** The commit message. */
  readonly message: string;
}

/**
 * Plans a commit that declares the current primary in the cluster file. Returns null if the file is
 * up to date or pgswarm should not change it.
 */
export function planGitWriteBack(
  record: SpecRecord,
  state: ClusterState | null,
): GitWriteBack | null {
  const { spec, source, deletion } = record;
  const { override, primary, change, paused } = state ?? {};
  const isWanted = spec.failover.failback === 'adopt' && source.kind === 'git' && deletion === null;
  // Do not commit if `spec.primary` already names the current primary, or has been edited since a
  // role change overrode it.
  const isOver = override?.declared !== spec.primary || primary === spec.primary;
  if (!isWanted || isOver || primary == null || change !== null || paused !== null) return null;
  const { cluster } = spec;
  const { from, reason, at, to } = override;
  const message = `${cluster}: set primary to ${primary}\n\n${primary} replaced ${from} as primary at ${at}: ${reason}.\npgswarm updated this file because spec.failover.failback is set to adopt.\n`;
  return to === primary && isDeclaredServer(spec, to)
    ? { cluster, from: spec.primary, to: primary, message }
    : null;
}
