/** Formats a server's sessions for `pgswarm top`. */
import { formatDuration } from '../../core/base/quantities';
import { formatCount } from '../../core/base/plural';
import { type ServerActivity, type SessionActivity } from '../../core/model/protocol';
import { formatTable, wrapText } from './output';

const QUERY_CHARACTERS = 200;

/** Clients choose this text, so it must not break the table or control the terminal. */
const plain = (text: string | null | undefined): string =>
  (text ?? '').replaceAll(/[\s\p{Cc}]+/gu, ' ').trim() || '-';

export function formatActivity(
  server: string,
  { states, transactionsPerSecond: rate, sessions }: ServerActivity,
): string {
  const counts = Object.entries(states).toSorted(([a], [b]) => a.localeCompare(b));
  const total = counts.reduce((sum, [, count]) => sum + count, 0);
  const detail = counts.map(([state, count]) => `${count} ${state}`).join(', ');
  const connections = formatCount(total, 'connection');
  const speed = rate === null ? 'transaction rate not measured yet' : `${rate} transactions/s`;
  const summary = wrapText(
    `${server}: ${connections}${total === 0 ? '' : ` (${detail})`}, ${speed}`,
    0,
  );
  if (sessions.length === 0) return `${summary}\n\nNo transaction is open.`;
  const head = ['PID', 'ROLE', 'DATABASE', 'APPLICATION', 'STATE', 'AGE', 'BLOCKED BY'];
  // The other columns leave too little room for a query.
  const queries = sessions.map(formatQuery).join('\n');
  return `${summary}\n\n${formatTable(head, sessions.map(formatSession))}\n\n${queries}`;
}

function formatSession(session: SessionActivity): readonly string[] {
  const { pid, role, database, application, state, transactionSeconds: seconds } = session;
  const blockers = session.blockedBy.map((each) => (each === 0 ? 'prepared' : String(each)));
  return [
    String(pid),
    ...[role, database, application, state].map(plain),
    seconds === null ? '-' : formatDuration(Math.max(0, seconds) * 1000),
    plain(blockers.join(', ')),
  ];
}

function formatQuery({ pid, query }: SessionActivity): string {
  const text = plain(query);
  return `${pid}: ${text.length > QUERY_CHARACTERS ? `${text.slice(0, QUERY_CHARACTERS)}…` : text}`;
}
