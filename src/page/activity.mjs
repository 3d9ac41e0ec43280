/**
 * Renders the primary's connections, its oldest transactions, and who blocks whom.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 */
import { h } from './dom.mjs';
import { formatCount, formatDuration } from './format.mjs';

const COLUMNS = ['PID', 'role', 'database', 'application', 'state', 'age', 'blocked by'];

/** @param {ClusterDetail} cluster */
export function renderActivity({ cluster, activity, servers, primary }) {
  if (activity === undefined) return false;
  const { states, transactionsPerSecond: rate, sessions } = activity;
  const counts = Object.entries(states).sort(([a], [b]) => a.localeCompare(b));
  const total = counts.reduce((sum, [, count]) => sum + count, 0);
  const allowed = servers.find(({ name }) => name === primary)?.connections?.allowed;
  const facts = [
    formatCount(total, 'connection') + (allowed === undefined ? '' : ` (limit ${allowed})`),
    ...counts.map(([state, count]) => `${count} ${state}`),
    ...(rate === null ? [] : [`${rate} transactions/s`]),
  ];
  return h(
    'section',
    { class: 'panel activity', 'aria-labelledby': 'activity-title' },
    h('h2', { id: 'activity-title' }, 'Activity'),
    h('p', {}, facts.join(' · ')),
    sessions.length > 0 && renderSessions(sessions),
    h(
      'p',
      { class: 'note' },
      'For the queries, run ',
      h('code', {}, `pgswarm top ${cluster}`),
      '.',
    ),
  );
}

/** @param {readonly import('../core/model/protocol/postgres-report').SessionActivity[]} sessions */
function renderSessions(sessions) {
  const rows = sessions.map((session) => {
    const { pid, role, database, application, state, transactionSeconds: seconds } = session;
    const age = seconds === null ? null : formatDuration(seconds * 1000);
    const blockers = session.blockedBy.map((each) => (each === 0 ? 'prepared' : each)).join(', ');
    const cells = [pid, role, database, application, state, age, blockers];
    return h('tr', {}, ...cells.map((cell) => h('td', {}, cell)));
  });
  const head = h('tr', {}, ...COLUMNS.map((name) => h('th', { scope: 'col' }, name)));
  return h(
    'div',
    { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': 'Sessions' },
    h('table', {}, h('thead', {}, head), h('tbody', {}, rows)),
  );
}
