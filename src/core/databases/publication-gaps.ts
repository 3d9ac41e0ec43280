/**
 * Detects subscribed tables that were not published without interruption. PostgreSQL silently skips
 * the changes of such a period, and resumes once a table with the same name is published again. A
 * catalog row that still has its OID has existed all along, so the subscriber records those OIDs.
 */
import { formatNameList, MAX_LISTED_NAMES } from '../postgres/contents';
import { groupBy } from '../base/group-by';
import { quoteSqlIdentifier, quoteSqlLiteral } from './declared';
import { formatTableName, type PublicationMembership, type TableName } from './publications';
import {
  formatResyncHint,
  type ObservedPublisher,
  type ObservedSubscription,
} from './subscriptions';

type Evidence = Omit<PublicationMembership, keyof TableName>;

/** By the local table's OID. An empty list means that the table has had a gap. */
type EvidenceRecord = Readonly<Record<string, readonly Evidence[]>>;

export interface SubscribedTables {
  readonly name: string;
  readonly database: string;
  readonly publications: readonly string[];
  /** Holds the record, which is therefore replicated, restored and dropped with the subscription. */
  readonly comment: string | null;
  readonly tables: readonly (TableName & { readonly oid: string })[];
}

/** The record is the last line of the comment, after any text from a user. */
const RECORD = /\n?pgswarm\.published=(\{.*\})$/;

/**
 * A publisher that returns from a disk snapshot keeps its slot, and skips all changes until its WAL
 * reaches the subscriber's position. The subscription must have been observed first.
 */
export const isPublisherRolledBack = (
  observed: ObservedSubscription | undefined,
  { slot, walBytes = Infinity }: ObservedPublisher,
): boolean => slot !== null && (observed?.appliedBytes ?? 0) > walBytes;

/** `memberships` covers all publications, because the subscription may just have left one. */
export function checkPublicationGaps(
  subscription: SubscribedTables,
  memberships: readonly PublicationMembership[],
  isRolledBack: boolean,
): { readonly statements: readonly string[]; readonly problem: string | null } {
  const { name, publications, tables } = subscription;
  const comment = subscription.comment ?? '';
  const before = JSON.parse(RECORD.exec(comment)?.[1] ?? '{}') as EvidenceRecord;
  const byRelation = groupBy(memberships, ({ relation }) => relation);
  const subscribed = memberships.filter(({ publication }) => publications.includes(publication));
  const byName = groupBy(subscribed, formatTableName);
  const after: Record<string, readonly Evidence[]> = {};
  const gaps: string[] = [];
  for (const table of tables) {
    const current = (byName.get(formatTableName(table)) ?? []).map(toEvidence);
    // A refresh can add a table that was published after `memberships` was read.
    if (current.length === 0 && before[table.oid] === undefined) continue;
    const lasting = (before[table.oid] ?? current).filter(
      (old) =>
        !isRolledBack &&
        current.every(({ relation }) => relation === old.relation) &&
        byRelation.get(old.relation)?.some((each) => continues(old, each)) === true,
    );
    // A table that was renamed on the publisher keeps its evidence until it is renamed here too.
    after[table.oid] =
      lasting.length === 0 || current.length === 0
        ? lasting.filter(({ publication }) => publications.includes(publication))
        : current;
    if (lasting.length === 0 && current.length > 0) gaps.push(formatTableName(table));
  }
  const text = `${comment.replace(RECORD, '')}\npgswarm.published=${JSON.stringify(after)}`;
  const statement = `comment on subscription ${quoteSqlIdentifier(name)} is ${quoteSqlLiteral(text)}`;
  return {
    statements: text === comment ? [] : [statement],
    problem: gaps.length === 0 ? null : describeGaps(subscription, gaps),
  };
}

const toEvidence = ({ publication, relation, via, entry }: PublicationMembership): Evidence => ({
  publication,
  relation,
  via,
  entry,
});

/** pgswarm changes a publication between tables, schemas and all tables in one transaction. */
const continues = (old: Evidence, current: Evidence): boolean =>
  old.publication === current.publication &&
  (old.entry === current.entry || old.via !== current.via);

function describeGaps({ name, database }: SubscribedTables, gaps: readonly string[]): string {
  const subject = `SUBSCRIPTION ${quoteSqlIdentifier(name)}`;
  const tables = formatNameList({ count: gaps.length, names: gaps.slice(0, MAX_LISTED_NAMES) });
  return `changes may be missing from ${tables}, because the publisher was rolled back, replaced these tables or did not publish them for a time. To resynchronize the subscription, connect to database ${database}, run \`ALTER ${subject} DISABLE\`, ${formatResyncHint(`DROP ${subject}`)}. If the rows already match, run \`COMMENT ON ${subject} IS NULL\` instead`;
}
