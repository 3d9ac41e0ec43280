/** Monitors the subscriptions of a followed import, and removes them when the import ends. */
import { forEachConcurrently } from '../../adapters/concurrently';
import {
  isSourceOpen,
  lockFence,
  reopenSource,
  terminateCutoverSession,
  type FollowedDatabase,
} from '../../adapters/postgres/import/fence';
import { revertReplicaIdentities } from '../../adapters/postgres/import/replica-identity';
import {
  assertPrimary,
  detachSubscription,
  dropPublication,
  dropSlot,
  readSlot,
  readSubscription,
  type SlotState,
} from '../../adapters/postgres/import/replication';
import {
  restoreTableOptions,
  suspendReferenceChecks,
} from '../../adapters/postgres/import/suspended-options';
import {
  advanceOutdatedSequences,
  markSequencesOutdated,
} from '../../adapters/postgres/import/sequences';
import { type SqlSession } from '../../adapters/postgres/import/session';
import { type ImportReport } from '../../core/model/types/import';
import { RESTART_HINT, type SourceContext } from './cutover';

export type ImportProgress = Omit<ImportReport, 'notes' | 'order'>;
export type TargetContext = Omit<SourceContext, 'address' | 'getRecentError'>;

const SLOT_RELEASE_TIMEOUT_MS = 10_000;

export async function openControlSession({
  sessions,
  address,
  followed,
}: SourceContext): Promise<SqlSession> {
  const control = await sessions.openSource(address, followed.controlDatabase);
  await assertPrimary(control);
  return control;
}

/**
 * Whether a cutover has not completed yet. Only a cutover removes both the subscriptions and their
 * schemas, even if the import is cancelled or a user drops a subscription.
 */
export async function hasImportObjects({
  sessions,
  machine,
  followed,
}: TargetContext): Promise<boolean> {
  const admin = await sessions.openTarget(machine, 'template1');
  try {
    for (const { database, name } of followed.databases) {
      if ((await readSubscription(admin, name)) !== undefined) return true;
      const open = 'select from pg_database where datname = $1 and datallowconn';
      if ((await admin.query(open, [database])).length === 0) continue;
      const target = await sessions.openTarget(machine, database);
      const schemas = await target.query('select from pg_namespace where nspname = $1', [name]);
      target.close();
      if (schemas.length > 0) return true;
    }
    return false;
  } finally {
    admin.close();
  }
}

/** Starts the subscriptions if necessary, and reports whether they are replicating. */
export async function checkFollowing(
  context: SourceContext,
  abandonedCutover: string | undefined,
  isSynchronous: boolean,
): Promise<ImportProgress> {
  const { sessions, machine, followed } = context;
  const control = await openControlSession(context);
  const reopens = abandonedCutover !== undefined;
  if (reopens) await terminateCutoverSession(control, followed.databases, abandonedCutover);
  const isOpen = await (reopens ? reopenSource : isSourceOpen)(control, followed.databases);
  const open = isOpen ? { isSourceOpen: true as const } : {};
  const slots: (SlotState | undefined)[] = [];
  for (const { name } of followed.databases) slots.push(await readSlot(control, name));
  control.close();
  let problem: ImportProgress | null = null;
  for (const [index, { database, name }] of followed.databases.entries()) {
    const target = await sessions.openTarget(machine, database);
    const subscription = await readSubscription(target, name);
    const slot = slots[index];
    if (slot === undefined || slot.isLost || subscription?.hasSlot !== true) {
      const message = `the source no longer has the changes to database ${database}, because its slot ${name} was dropped or invalidated. ${isOpen ? '' : 'The source stays closed until the import is cancelled. '}${RESTART_HINT}`;
      return { state: 'failed', message, ...open };
    }
    await markSequencesOutdated(target, name);
    // Otherwise, the source discards changes that a failover of this cluster could still lose.
    if (subscription.isSynchronous !== isSynchronous) {
      const setting = isSynchronous ? 'on' : 'off';
      await target.query(`alter subscription ${name} set (synchronous_commit = ${setting})`);
    }
    if (!subscription.isEnabled) await target.query(`alter subscription ${name} enable`);
    const error = context.getRecentError(name);
    await unblockTruncate(target, error);
    target.close();
    const isOutdated = isOpen && error?.includes('not currently accepting connections') === true;
    problem ??= describeInactiveSlot(database, slot, isOutdated ? null : error);
  }
  const lagBytes = Math.max(...slots.map((slot) => slot?.lagBytes ?? 0));
  return { ...(problem ?? { state: 'following', message: '' }), lagBytes, ...open };
}

/** Changes the catalog only of a copy that could not continue otherwise. */
async function unblockTruncate(target: SqlSession, error: string | null): Promise<void> {
  if (error?.includes('cannot truncate a table referenced') === true) {
    await suspendReferenceChecks(target);
  }
}

function describeInactiveSlot(
  database: string,
  { isActive }: SlotState,
  error: string | null,
): ImportProgress | null {
  if (error?.includes('is active for PID') === true) {
    const message = `waiting for the source to end an earlier replication session of database ${database}`;
    return { state: 'working', message };
  }
  if (error !== null) {
    return { state: 'failed', message: `could not replicate database ${database}: ${error}` };
  }
  return isActive
    ? null
    : { state: 'working', message: `starting to replicate database ${database}` };
}

async function listSubscribedDatabases({
  sessions,
  machine,
  followed,
}: TargetContext): Promise<readonly FollowedDatabase[]> {
  const admin = await sessions.openTarget(machine, 'template1');
  const subscribed: FollowedDatabase[] = [];
  for (const each of followed.databases) {
    if ((await readSubscription(admin, each.name)) !== undefined) subscribed.push(each);
  }
  admin.close();
  return subscribed;
}

async function inSubscribedDatabases(
  context: TargetContext,
  work: (target: SqlSession, name: string) => Promise<void>,
): Promise<void> {
  const { sessions, machine } = context;
  // Clients are waiting, so several databases are handled at once.
  await forEachConcurrently(await listSubscribedDatabases(context), async ({ database, name }) => {
    const target = await sessions.openTarget(machine, database);
    await work(target, name);
    target.close();
  });
}

/** Removes the subscriptions and the markers after a cutover. It does not need the source. */
export async function removeSubscriptions(context: TargetContext): Promise<void> {
  await inSubscribedDatabases(context, async (target, name) => {
    await detachSubscription(target, name);
    await restoreTableOptions(target, name);
    await advanceOutdatedSequences(target, name);
    await revertReplicaIdentities(target, name);
    await target.query(`drop schema if exists ${name} cascade; drop subscription ${name}`);
  });
}

/** Whether the data has a subscription of its import. This also works on a standby. */
export const hasSubscriptions = async (context: TargetContext): Promise<boolean> =>
  (await listSubscribedDatabases(context)).length > 0;

export async function dropSlots(control: SqlSession, { followed }: TargetContext): Promise<void> {
  await terminateCutoverSession(control, followed.databases, null);
  await lockFence(control, followed.databases);
  for (const { name } of followed.databases) await dropSlot(control, name, SLOT_RELEASE_TIMEOUT_MS);
}

/**
 * Reopens the source if a cutover left it closed, and removes the replication objects from it. The
 * detached subscriptions remain, so that the outdated copy is never mistaken for a complete one.
 */
export async function cancelFollowing(context: SourceContext): Promise<void> {
  const { sessions, address, followed } = context;
  await inSubscribedDatabases(context, detachSubscription);
  const control = await openControlSession(context);
  await terminateCutoverSession(control, followed.databases, null);
  await reopenSource(control, followed.databases, true);
  await dropSlots(control, context);
  for (const { database, name } of followed.databases) {
    const found = await control.query('select from pg_database where datname = $1', [database]);
    if (found.length > 0) await dropPublication(await sessions.openSource(address, database), name);
  }
}
