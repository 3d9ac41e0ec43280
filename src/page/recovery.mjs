/**
 * Renders each server's recovery window, the backups and the backup schedules.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 * @typedef {import('../core/reporting/status').BackupStatus} BackupStatus
 * @typedef {import('../core/reporting/status').ServerStatus} ServerStatus
 */
import { h, renderIcon, renderTime } from './dom.mjs';
import {
  formatRelativeTime,
  formatTime,
  formatCount,
  formatDate,
  formatBytes,
  formatDuration,
  computeTimeTicks,
} from './format.mjs';

const VISIBLE_BACKUPS_MAX = 6;

/** @param {BackupStatus} backup */
const listConfirmedServers = ({ on, unconfirmedOn = [] }) =>
  on.filter((name) => !unconfirmedOn.includes(name));

/**
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function renderRecovery(cluster, nowMs) {
  const { backups, servers } = cluster;
  const timestamps = [
    ...backups.map(({ stoppedAt }) => Date.parse(stoppedAt)),
    ...servers
      .flatMap(({ archive }) => archive?.recoveryWindow?.points?.earliest.at ?? [])
      .map(Date.parse),
  ].filter((each) => !Number.isNaN(each));
  const oldestMs = timestamps.length === 0 ? null : Math.min(...timestamps);
  return h(
    'section',
    { class: 'panel', 'aria-labelledby': 'recovery-title' },
    h(
      'h2',
      { id: 'recovery-title' },
      'Recovery',
      h(
        'small',
        {},
        oldestMs === null
          ? servers.every(({ known }) => known)
            ? 'no backups yet'
            : 'no backups reported'
          : `${formatCount(backups.length, 'backup')}, going back ${formatDuration(nowMs - oldestMs)}`,
      ),
    ),
    renderRunningTasks(cluster),
    oldestMs !== null && renderRecoveryWindows(cluster, { fromMs: oldestMs, nowMs }),
    backups.length > 0 && renderBackupTable(backups, nowMs),
    cluster.offSiteSummary != null &&
      h('p', { class: 'note' }, `Off-site copy: ${cluster.offSiteSummary}`),
    renderSchedules(cluster, nowMs),
  );
}

/** @param {ClusterDetail} cluster */
const renderRunningTasks = ({ backupUnderWay, rehearsalUnderWay }) =>
  [backupUnderWay, rehearsalUnderWay].map(
    (text) => text !== null && h('p', { class: 'under-way' }, renderIcon('wait'), text),
  );

/**
 * @param {ClusterDetail} cluster
 * @param {{ readonly fromMs: number, readonly nowMs: number }} range
 */
function renderRecoveryWindows({ servers, backups }, { fromMs, nowMs }) {
  // Pad the start of the axis so that the oldest marker is not clipped.
  const startMs = fromMs - (nowMs - fromMs) * 0.03 - 1000;
  const at = (/** @type {number} */ ms) =>
    `${(Math.min(1, Math.max(0, (ms - startMs) / (nowMs - startMs))) * 100).toFixed(2)}%`;
  return h(
    'div',
    { class: 'windows' },
    ...servers.map((server) =>
      h(
        'div',
        { class: 'window', 'data-key': server.name },
        h('span', { class: 'name' }, server.name),
        h(
          'div',
          { class: 'track' },
          renderWindowBar(server, at),
          ...backups
            .filter((backup) => listConfirmedServers(backup).includes(server.name))
            .map((backup) =>
              h('span', {
                class: `mark ${backup.problem === null ? backup.method : 'wrong'}`,
                title: `${backup.method} ${backup.id}`,
                '--at': at(Date.parse(backup.stoppedAt)),
              }),
            ),
        ),
        renderWindowProblem(server),
      ),
    ),
    h(
      'div',
      { class: 'axis', 'aria-hidden': 'true' },
      ...computeTimeTicks(startMs, nowMs).map(({ atMs, label }) =>
        h('span', { '--at': at(atMs) }, label),
      ),
    ),
    h(
      'ul',
      { class: 'key' },
      renderLegendItem(
        h('span', { class: 'span', '--from': '0%', '--to': '100%' }),
        'recovery window',
      ),
      renderLegendItem(h('span', { class: 'mark base', '--at': '50%' }), 'base backup'),
      backups.some(({ method }) => method === 'dump') &&
        renderLegendItem(h('span', { class: 'mark dump', '--at': '50%' }), 'dump'),
    ),
  );
}

/**
 * @param {Element} mark
 * @param {string} meaning
 */
const renderLegendItem = (mark, meaning) =>
  h('li', {}, h('span', { class: 'track', 'aria-hidden': 'true' }, mark), meaning);

/**
 * @param {ServerStatus} server
 * @param {(ms: number) => string} at
 */
function renderWindowBar({ name, archive }, at) {
  const window = archive?.recoveryWindow ?? null;
  const earliest = window?.points?.earliest.at ?? null;
  if (window === null || earliest === null) return null;
  const latest = findLatestRecoveryTime(archive) ?? earliest;
  const text = `The recovery window of ${name} extends from ${formatDateTime(earliest)} to ${formatDateTime(latest)}`;
  return h('span', {
    class: `span ${window.isDisturbed ? 'incomplete' : ''}`,
    role: 'img',
    'aria-label': text,
    title: text,
    '--from': at(Date.parse(earliest)),
    '--to': at(Date.parse(latest)),
  });
}

/**
 * @param {ServerStatus['archive']} archive
 */
const findLatestRecoveryTime = (archive) => archive?.recoveryWindow?.points?.latest.at ?? null;

/** @param {string} at ISO 8601 */
const formatDateTime = (at) => `${formatDate(at)} ${formatTime(at)}`;

/** @param {ServerStatus} server */
function renderWindowProblem({ archive }) {
  const window = archive?.recoveryWindow ?? null;
  const because = window === null ? 'the recovery window is unknown' : window.because;
  return because !== null && h('p', { class: 'note' }, because);
}

/**
 * @param {readonly BackupStatus[]} backups oldest first
 * @param {number} nowMs
 */
function renderBackupTable(backups, nowMs) {
  const shown = backups.slice(-VISIBLE_BACKUPS_MAX).reverse();
  const hiddenCount = backups.length - shown.length;
  return h(
    'div',
    { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': 'Backups' },
    h(
      'table',
      {},
      h(
        'thead',
        {},
        h(
          'tr',
          {},
          ...['backup', 'size', 'stored on', 'verified'].map((each) =>
            h('th', { scope: 'col' }, each),
          ),
        ),
      ),
      h(
        'tbody',
        {},
        ...shown.map((backup) => renderBackupRow(backup, nowMs)),
        hiddenCount > 0 &&
          h(
            'tr',
            {},
            h(
              'td',
              { colspan: 4, class: 'note' },
              `and ${formatCount(hiddenCount, 'older backup')}`,
            ),
          ),
      ),
    ),
  );
}

/**
 * @param {BackupStatus} backup
 * @param {number} nowMs
 */
function renderBackupRow(backup, nowMs) {
  const { id, method, parent, stoppedAt, bytes, verifiedAt, problem } = backup;
  const confirmed = listConfirmedServers(backup);
  return h(
    'tr',
    { 'data-key': id },
    h(
      'th',
      { scope: 'row' },
      renderTime(stoppedAt, formatRelativeTime(stoppedAt, nowMs)),
      h('small', {}, method === 'base' ? (parent === null ? 'base' : 'incremental') : method),
    ),
    h('td', {}, formatBytes(bytes)),
    h(
      'td',
      {},
      backup.on
        .map((name) => (confirmed.includes(name) ? name : `${name} (unconfirmed)`))
        .join(', '),
    ),
    h(
      'td',
      { class: problem === null ? '' : 'no' },
      problem !== null
        ? h('span', {}, renderIcon('bad'), problem)
        : confirmed.length === 0
          ? 'unknown'
          : verifiedAt === null
            ? 'not yet'
            : h(
                'span',
                { class: 'yes' },
                renderIcon('good'),
                renderTime(verifiedAt, formatRelativeTime(verifiedAt, nowMs)),
              ),
    ),
  );
}

/**
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
function renderSchedules({ schedules: all, lastDrill }, nowMs) {
  const rows = all.map(({ name, schedule, suspended, nextDueAt }) =>
    h(
      'li',
      { 'data-key': name },
      h('strong', {}, name),
      ' ',
      h('code', {}, schedule),
      ' ',
      suspended || nextDueAt === null
        ? 'suspended'
        : h(
            'span',
            {},
            Date.parse(nextDueAt) < nowMs ? 'due ' : 'next ',
            renderTime(nextDueAt, formatRelativeTime(nextDueAt, nowMs)),
          ),
    ),
  );
  if (lastDrill !== null) {
    const { at, problem, isRemote } = lastDrill;
    rows.push(
      h(
        'li',
        { 'data-key': 'the last drill', class: problem === null ? '' : 'no' },
        h('strong', {}, isRemote ? 'off-site restore drill' : 'restore drill'),
        problem === null ? ' succeeded ' : ' failed ',
        renderTime(at, formatRelativeTime(at, nowMs)),
      ),
    );
  }
  return rows.length > 0 && h('ul', { class: 'schedules' }, ...rows);
}
