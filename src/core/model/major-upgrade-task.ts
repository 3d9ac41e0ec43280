/** Interprets the major upgrade in the state record. `types.ts` describes its phases. */
import { type Spec, type SpecRecord } from './spec/spec';
import { type ClusterState } from './state';

/** Returns the major version of the cluster's data, which is lower than the spec's before an upgrade. */
export function getDataVersion(
  { spec, dataVersion }: Pick<SpecRecord, 'spec' | 'dataVersion'>,
  state: Pick<ClusterState, 'systemIdentifier' | 'postgresVersion'> | null,
): number {
  if (state?.systemIdentifier == null) return spec.postgres.version;
  return state.postgresVersion ?? dataVersion ?? spec.postgres.version;
}

export const withPostgresVersion = (spec: Spec, version: number): Spec =>
  spec.postgres.version === version
    ? spec
    : { ...spec, postgres: { ...spec.postgres, version: version as Spec['postgres']['version'] } };

/** Whether an attempt has begun, and has not yet been accepted, aborted or undone. */
export const isMajorUpgradeActive = ({ majorUpgrade }: ClusterState): boolean =>
  majorUpgrade !== null && majorUpgrade.phase !== 'pending';

export const isRetiredSystem = ({ retiredSystems }: ClusterState, id: string): boolean =>
  retiredSystems.some(({ systemIdentifier }) => systemIdentifier === id);

/** The replication settings of a primary that has no standby yet. */
export type NewTermSettings = Pick<ClusterState, 'contract' | 'sync'>;
