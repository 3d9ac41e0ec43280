/**
 * Decides what happens to the subscriptions in data that was restored from another cluster. They
 * name the source cluster's replication slots, and a publisher never resends changes that it has
 * sent through a slot, so the source cluster would miss every change that the copy received.
 */
import { quoteSqlIdentifier } from '../../databases/declared';
import { formatDropKeepingSlot, type ObservedSubscription } from '../../databases/subscriptions';
import { type DisabledSubscription } from '../../model/protocol';

/** A subscription that came with the restored data and that the restore left disabled. */
export interface InheritedSubscription {
  readonly oid: number;
  readonly wasEnabled: boolean;
  /** The version of its catalog row after the restore. Absent before 0.6.0. */
  readonly rowVersion?: string;
}

/**
 * Whether the restore is the only reason why a subscription is disabled. Any later change creates a
 * new row version, also on the standbys, so a subscription that a user disables stays disabled.
 */
export const isDisabledByRestore = (
  seen: ObservedSubscription,
  inherited: readonly InheritedSubscription[],
): boolean =>
  !seen.isEnabled &&
  inherited.some(
    ({ oid, wasEnabled, rowVersion }) =>
      wasEnabled && oid === seen.oid && rowVersion === seen.rowVersion,
  );

/** Lists the subscriptions that the restore disabled and that the user has not dealt with yet. */
export const listDisabledSubscriptions = (
  present: readonly ObservedSubscription[],
  inherited: readonly InheritedSubscription[],
): readonly DisabledSubscription[] =>
  present
    .filter(({ isEnabled, slot }) => !isEnabled && slot !== null)
    .filter((seen) => inherited.some(({ oid, wasEnabled }) => wasEnabled && oid === seen.oid))
    .map(({ name, database, slot, connection }) => ({
      name,
      database,
      // The password file of a declared subscription is named after its slot.
      wasDeclared: connection.includes(`passfile.${slot ?? ''}`),
    }));

export function describeDisabledSubscription({
  name,
  database,
  wasDeclared,
}: DisabledSubscription): string {
  const drop = `To remove it and keep the slot, run \`${formatDropKeepingSlot(name)}\`.`;
  const resume = wasDeclared
    ? 'It resumes if this cluster has the name of the source, replaces it (spec.bootstrap.replacesOriginal) and declares it in spec.subscriptions. To use a new slot instead, remove it and truncate its tables.'
    : `If the source cluster is permanently gone, run \`ALTER SUBSCRIPTION ${quoteSqlIdentifier(name)} ENABLE\`; changes that the source cluster received after the recovery target are not resent.`;
  return `The restore disabled subscription ${name} in database ${database}, because it uses the source cluster's replication slot. ${resume} ${drop}`;
}
