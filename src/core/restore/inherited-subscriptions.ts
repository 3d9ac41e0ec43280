/**
 * Decides what happens to the subscriptions in data that was restored from another cluster. They
 * name the source cluster's replication slots, and a publisher never resends changes that it has
 * sent through a slot, so the source cluster would miss every change that the copy received.
 */
import { quoteSqlIdentifier } from '../postgres/declared';
import { hasSameElements } from '../postgres/publications';
import {
  formatDropKeepingSlot,
  type DesiredSubscription,
  type ObservedSubscription,
} from '../postgres/subscriptions';
import { type DisabledSubscription } from '../protocol';

/** A subscription that came with the restored data and that the restore left disabled. */
export interface InheritedSubscription {
  readonly oid: number;
  readonly wasEnabled: boolean;
}

/**
 * Selects every subscription except those that this cluster declares exactly as they are. The slot
 * name depends on the cluster's name, so only a cluster that is recovered under its original name
 * can declare one.
 */
export const selectInheritedSubscriptions = (
  present: readonly ObservedSubscription[],
  declared: readonly Omit<DesiredSubscription, 'isSynchronous'>[],
): readonly InheritedSubscription[] =>
  present
    .filter(
      (seen) =>
        !declared.some(
          ({ slot, connection, publications }) =>
            slot === seen.slot &&
            connection === seen.connection &&
            hasSameElements(publications, seen.publications),
        ),
    )
    .map(({ oid, isEnabled }) => ({ oid, wasEnabled: isEnabled }));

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
    ? 'To replicate again, remove it, truncate its tables and declare it in spec.subscriptions.'
    : `If the source cluster is permanently gone, run \`ALTER SUBSCRIPTION ${quoteSqlIdentifier(name)} ENABLE\`; changes that the source cluster received after the recovery target are not resent.`;
  return `The restore disabled subscription ${name} in database ${database}, because it uses the source cluster's replication slot. ${resume} ${drop}`;
}
