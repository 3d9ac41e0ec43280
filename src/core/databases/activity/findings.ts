/** Finds what keeps applications from working, or soon will, in a sample of a server's activity. */
import { quoteSqlIdentifier, quoteSqlLiteral } from '../declared';
import { type ActivityFinding } from '../../model/protocol';
import { quoteForMessage } from '../../model/spec/findings';
import { type DatabaseSpec, type RoleSpec } from '../../model/spec/spec';
import { findLoginObstacles, type FindingSettings } from './logins';
import { type ActivitySample, type CounterAge, type HorizonHolder, type Writer } from './sample';
import { formatCount } from '../../base/plural';

/** PostgreSQL refuses to assign IDs three million before they wrap around (varsup.c, multixact.c). */
const STOP_AGE = 2 ** 31 - 1 - 3_000_000;
/** Allows for an anti-wraparound VACUUM that takes a day at 5,000 transactions per second. */
const FREEZE_ALLOWANCE = 500_000_000;
/** The default of `vacuum_failsafe_age`. */
const LATEST_WARNING_AGE = 1_600_000_000;
const ABANDONED_PREPARED_SECONDS = 300;
/** A single statement that waits, such as a migration, is not an outage. */
const BLOCKED_SESSIONS_MIN = 3;
const BLOCKED_SECONDS_MIN = 30;
const READ_ONLY = 'default_transaction_read_only';

/** A standby has the primary's catalogs, so only its own pages can add a finding. */
export function listActivityFindings(
  sample: ActivitySample,
  settings: FindingSettings,
  isPrimary: boolean,
): readonly ActivityFinding[] {
  const ofPrimary = [
    findWraparound('transaction ID', sample.transactionAge, sample.horizon),
    findWraparound('multixact ID', sample.multixactAge, null),
    findAbandonedTransaction(sample),
    findBlockedSessions(sample),
    findReadOnlyDefault(sample),
    ...findLoginObstacles(sample, settings),
  ];
  return [findCorruption(sample), ...(isPrimary ? ofPrimary : [])].filter((each) => each !== null);
}

const findCorruption = ({ checksumFailures: count }: ActivitySample): ActivityFinding | null =>
  count === 0
    ? null
    : {
        type: 'DataIntact',
        reason: 'ChecksumFailures',
        message: `PostgreSQL has found ${formatCount(count, 'checksum failure')}`,
      };

function findWraparound(
  counter: string,
  { database, age, freezeAge }: CounterAge,
  horizon: HorizonHolder | null,
): ActivityFinding | null {
  if (age < Math.min(freezeAge + FREEZE_ALLOWANCE, LATEST_WARNING_AGE)) return null;
  const vacuum = `run VACUUM in database ${quoteSqlIdentifier(database)}`;
  // A holder of a recent snapshot does not explain why the older rows are not frozen.
  const remedy =
    horizon !== null && horizon.age > age / 2
      ? `${describeRelease(horizon)}, then ${vacuum}`
      : vacuum;
  if (age >= STOP_AGE) {
    const message = `PostgreSQL refuses writes to prevent ${counter} wraparound; ${remedy}`;
    return { type: 'TransactionAge', reason: 'WraparoundLimit', message };
  }
  const left = Math.floor((STOP_AGE - age) / 1_000_000);
  const message = `${left} million ${counter}s remain until PostgreSQL refuses writes to prevent wraparound; ${remedy}`;
  return { type: 'TransactionAge', reason: 'WraparoundApproaching', message };
}

function describeRelease({ kind, name }: HorizonHolder): string {
  switch (kind) {
    case 'slot':
      return `advance or drop replication slot ${name}`;
    case 'prepared':
      return `commit or roll back prepared transaction ${quoteSqlLiteral(name)}`;
    case 'session':
      return `end the transaction of the session with PID ${name}`;
    case 'standby':
      return `end the oldest transaction on standby ${quoteForMessage(name)}`;
  }
}

function findAbandonedTransaction({ oldestPrepared }: ActivitySample): ActivityFinding | null {
  if (oldestPrepared === null || oldestPrepared.seconds < ABANDONED_PREPARED_SECONDS) return null;
  const { id, database } = oldestPrepared;
  const message = `transaction ${quoteSqlLiteral(id)} was prepared more than five minutes ago, and holds back VACUUM; run COMMIT PREPARED or ROLLBACK PREPARED in database ${quoteSqlIdentifier(database)}`;
  return { type: 'TransactionAge', reason: 'PreparedTransactionOpen', message };
}

function findBlockedSessions({ lockQueue: queue }: ActivitySample): ActivityFinding | null {
  if (queue === null || queue.sessions < BLOCKED_SESSIONS_MIN) return null;
  if (queue.longestSeconds < BLOCKED_SECONDS_MIN) return null;
  const { sessions, blocker } = queue;
  const cause =
    blocker === null
      ? 'see pg_locks and pg_prepared_xacts'
      : `the first is blocked by PID ${blocker.pid} (role ${quoteSqlIdentifier(blocker.role ?? 'none')}, ${blocker.state ?? 'background process'}). To end that session, run: SELECT pg_terminate_backend(${blocker.pid})`;
  const message = `${sessions} sessions are waiting for locks; ${cause}`;
  return { type: 'ClientsServed', reason: 'SessionsBlocked', message };
}

/** Lists the owners of the declared databases. A read-only default that the file declares is intended. */
export function listWriters({
  owner,
  database,
  roles = [],
  databases = [],
}: FindingSettings): readonly Writer[] {
  const isDeclared = (objects: readonly (RoleSpec | DatabaseSpec)[], name: string): boolean =>
    objects.some((each) => each.name === name && each.settings?.[READ_ONLY] !== undefined);
  return [
    { role: owner, database },
    ...databases.map((each) => ({ role: each.owner, database: each.name })),
  ].filter((writer) => !isDeclared(roles, writer.role) && !isDeclared(databases, writer.database));
}

function findReadOnlyDefault({ readOnlyDefault: found }: ActivitySample): ActivityFinding | null {
  if (found === null) return null;
  const role = found.role === null ? 'ALL' : quoteSqlIdentifier(found.role);
  const scope = found.database === null ? '' : ` IN DATABASE ${quoteSqlIdentifier(found.database)}`;
  const message = `transactions of ${found.writer.role} in database ${found.writer.database} are read-only by default. To allow writes, run: ALTER ROLE ${role}${scope} RESET ${READ_ONLY}`;
  return { type: 'ClientsServed', reason: 'ReadOnlyByDefault', message };
}
