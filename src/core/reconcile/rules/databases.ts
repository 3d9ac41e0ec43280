/** Rules that report on the declared roles, databases, publications and subscriptions. */
import { nonEmpty } from '../../base/objects';
import { type Report } from '../../model/protocol';
import { quoteSqlIdentifier } from '../../databases/declared';
import {
  describeMissingDatabase,
  summarizeMissingDatabase,
} from '../../databases/declared-messages';
import { type InitialDatabase, type MissingDatabase } from '../../postgres/types';
import { formatResyncHint } from '../../databases/subscriptions';
import {
  findSubscriptionDataLoss,
  type Subscription,
} from '../../availability/replication/lost-changes';
import { type ClusterView } from '../../model/situation';
import { type ClusterState, type DataLoss } from '../../model/state';
import { hasDefaultDatabase } from '../../databases/adopted-database';
import { isValidInitialDatabase, isValidInitialOwner } from '../cluster-file/checks';
import { rule, type Rule } from './rule';
import { formatNameList } from '../../postgres/contents';
import { pendingRestartParameters } from '../../availability/restarts/pending';
import { describeMissingExtension, mayHaveOldImage } from '../../swarm/services/image-refusals';
import { type Reason } from '../../base/reasons';

interface Difference {
  readonly reason: Reason;
  readonly sentence: string;
}

/** Even without lists, inherited data must be checked, and locking the last role can fail. */
const isResultRequired = (
  { roles, databases, bootstrap }: ClusterView['spec'],
  { declared }: Report,
): boolean =>
  (roles ?? databases) !== undefined ||
  (declared !== undefined && (bootstrap !== undefined || declared.problem !== null));

function findDifference(view: ClusterView): Difference | null {
  const { spec, primary } = view;
  if (primary?.report?.postgres.state !== 'primary') return null;
  const { name, report } = primary;
  if (!isResultRequired(spec, report)) return null;
  const { isDone = false, problem = null } = report.declared ?? {};
  if (!isDone) {
    return { reason: 'BeingMade', sentence: `${name} is reconciling roles and databases` };
  }
  if (problem === null) return null;
  // An extension may need the new image, or a library that the restart loads.
  if (mayHaveOldImage(primary, view) || pendingRestartParameters(primary).length > 0) {
    return { reason: 'BeingMade', sentence: `${name} will retry after its restart: ${problem}` };
  }
  const cause = describeMissingExtension(problem, spec) ?? problem;
  return { reason: 'StatementRefused', sentence: `reconciliation failed on ${name}: ${cause}` };
}

function findLogicalDifference({ spec, state, primary }: ClusterView): Difference | null {
  const report = primary?.report ?? null;
  if (report === null || report.postgres.state !== 'primary') return null;
  const { publications = [], subscriptions = [] } = spec;
  const isWanted = publications.length + (state.isHeldCopy ? 0 : subscriptions.length) > 0;
  const name = primary?.name ?? '';
  if (isWanted && report.logical?.isDone !== true) {
    const sentence = `${name} is reconciling publications and subscriptions`;
    return { reason: 'BeingMade', sentence };
  }
  return report.logical === undefined ? null : findReplicationProblem(name, report.logical, state);
}

function findReplicationProblem(
  server: string,
  { problem, subscriptions, withoutIdentity }: NonNullable<Report['logical']>,
  { losses }: ClusterState,
): Difference | null {
  const stalled = subscriptions.flatMap((each) =>
    each.problem === null ? [] : [`subscription ${each.name} is stalled: ${each.problem}`],
  );
  if (stalled.length > 0) {
    return { reason: 'SubscriptionStandsStill', sentence: stalled.join('; ') };
  }
  const lacking = subscriptions.flatMap((each) => {
    const loss = findSubscriptionDataLoss(losses, each);
    return loss === null ? [] : [describeMissingChanges(each, loss)];
  });
  if (lacking.length > 0) {
    return { reason: 'SubscriptionLacksChanges', sentence: lacking.join('; ') };
  }
  if (problem === null && withoutIdentity !== undefined && withoutIdentity.count > 0) {
    const sentence = `UPDATE or DELETE fails on published tables without a replica identity: ${formatNameList(withoutIdentity)}. Add a primary key, or run ALTER TABLE … REPLICA IDENTITY FULL`;
    return { reason: 'ReplicaIdentityMissing', sentence };
  }
  return problem === null
    ? null
    : { reason: 'StatementRefused', sentence: `reconciliation failed on ${server}: ${problem}` };
}

function describeMissingChanges(
  { name, database }: Subscription,
  { at, server, measured }: DataLoss,
): string {
  const subscription = `SUBSCRIPTION ${quoteSqlIdentifier(name)}`;
  const resyncHint = formatResyncHint(`DROP ${subscription}`);
  const cause =
    measured === null
      ? `changes that ${server} had acknowledged to the publisher may have been lost at ${at}. This cannot be verified until ${server} rejoins the cluster`
      : `changes that ${server} had acknowledged to the publisher were lost at ${at}`;
  return `subscription ${name} may be missing changes: ${cause}. To resynchronize it, connect to database ${database}, run \`ALTER ${subscription} DISABLE\`, ${resyncHint}`;
}

/**
 * The state record applies until a primary has checked the databases of the current spec. Only that
 * primary knows whether a drop is still the latest.
 */
function listReportedDatabases({ spec, state, primary }: ClusterView): readonly MissingDatabase[] {
  const report = primary?.asPrimary == null ? undefined : primary.report?.declared;
  const recorded = state.missingDatabases.map(({ dropLsn: _, ...database }) => database);
  const missingDatabases = (report?.isDone === true ? report.missingDatabases : recorded) ?? [];
  const declared = [spec.postgres.database, ...(spec.databases ?? []).map(({ name }) => name)];
  return missingDatabases.filter(({ name }) => declared.includes(name));
}

/** A copy of another cluster is excluded, because pgswarm would replace its owner's password. */
function findDatabaseToAdopt(view: ClusterView): InitialDatabase | null {
  const { spec, state } = view;
  if (state.inheritedPasswords === null || !hasDefaultDatabase(spec)) return null;
  const only = listReportedDatabases(view).find((each) => each.only !== undefined)?.only;
  if (only === undefined || !isValidInitialDatabase(only.database)) return null;
  return isValidInitialOwner(only.owner) ? only : { ...only, owner: spec.postgres.owner };
}

const listMissingDatabases = (view: ClusterView): readonly MissingDatabase[] =>
  listReportedDatabases(view).filter(
    ({ only }) => only === undefined || findDatabaseToAdopt(view) === null,
  );

function describeMissingDatabaseChange(view: ClusterView): string | null {
  const [before, after] = [view.state.missingDatabases, listMissingDatabases(view)];
  const only = (these: typeof after, others: typeof after): typeof after =>
    these.filter(({ name }) => others.every((other) => other.name !== name));
  const changes = [
    ...only(before, after).map(
      ({ name }) => `database ${name} exists again or is no longer declared`,
    ),
    ...only(after, before).map(summarizeMissingDatabase),
  ];
  return changes.length === 0 ? null : changes.join('; ');
}

export const databaseRules: readonly Rule[] = [
  rule<InitialDatabase>({
    id: 'databases-adopt',
    about: 'Makes the only imported database the default, if the cluster file names none.',
    when: findDatabaseToAdopt,
    because: ({ database }) => `${database} is the only database in the imported data`,
    update: (adoptedDatabase, { state }) => ({
      next: { ...state, adoptedDatabase },
      summary: 'record the default database',
      message: `${adoptedDatabase.database} is now the default database, with the login ${adoptedDatabase.owner}`,
    }),
  }),
  rule<readonly MissingDatabase[]>({
    id: 'databases-missing',
    about: 'A declared database was dropped, or the restored or imported data lacks it.',
    when: (view) => nonEmpty(listMissingDatabases(view)),
    because: (missing, { spec }) =>
      missing.map((each) => describeMissingDatabase(each, spec)).join('; '),
    condition: { type: 'DatabasesReady', reason: 'DatabaseNotFound' },
  }),
  rule<string>({
    id: 'databases-record',
    about: 'Records that a declared database is missing, or is no longer missing.',
    when: describeMissingDatabaseChange,
    update: (message, view) => {
      const next = { ...view.state, missingDatabases: listMissingDatabases(view) };
      return { next, summary: 'record the missing databases', message };
    },
  }),
  rule<Difference>({
    id: 'databases-differ',
    about: 'A role, database or extension does not match the spec.',
    when: findDifference,
    because: ({ sentence }) => sentence,
    condition: ({ reason }) => ({ type: 'DatabasesReady', reason }),
  }),
  rule<Difference>({
    id: 'replication-of-tables',
    about:
      'A publication or subscription does not match the spec, or changes are not being replicated.',
    when: findLogicalDifference,
    because: ({ sentence }) => sentence,
    condition: ({ reason }) => ({ type: 'DatabasesReady', reason }),
  }),
];
