/**
 * The subscription declared in the spec. It copies the published table of feed.ts into a second database.
 * It is only repaired when the status asks for it, so rows that go missing unreported fail the life.
 */
import { DECLARED, type Life } from '../life';
import { FEED } from '../model/model';
import { untilDeclaredFed } from './feed';

const { name, database } = DECLARED;

/** Follows the advice of the reason SubscriptionLacksChanges, if it applies. */
export async function repairSubscription(life: Life): Promise<void> {
  const { subscriptions = [], conditions = [], losses = [] } = life.place.status() ?? {};
  if (!conditions.some(({ reason }) => reason === 'SubscriptionLacksChanges')) return;
  // The advice is withdrawn if the old primary returns and proves that nothing was lost.
  if (losses.some(({ measured }) => measured === null)) return;
  const oid = subscriptions.find((each) => each.name === name)?.oid;
  await life.sql(database, `alter subscription ${name} disable`);
  await life.sql(database, `truncate ${FEED}`);
  await life.sql(database, `drop subscription ${name}`);
  await life.until('the subscription to be created again', (status) =>
    (status.subscriptions ?? []).some((each) => each.name === name && (each.oid ?? oid) !== oid),
  );
  await untilDeclaredFed(life);
}
