/**
 * Renders the primary, the standbys and the replication links between them.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 * @typedef {import('../core/reporting/status').ServerStatus} ServerStatus
 * @typedef {import('../core/reporting/status').PrimaryLeaseStatus} Lease
 * @typedef {import('../core/model/types/storage').VolumeSpace} VolumeSpace
 * @typedef {import('./dom.mjs').Child} Child
 */
import { renderConnectPanel } from './connect.mjs';
import { h, renderIcon, renderTime } from './dom.mjs';
import { formatRelativeTime, formatBytes, formatDuration } from './format.mjs';

/**
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function renderTopology(cluster, nowMs) {
  const { servers, primary, lease } = cluster;
  const first = servers.find(({ name }) => name === primary);
  const standbys = servers.filter((each) => each !== first);
  return h(
    'section',
    {
      class: `topology${cluster.inProgress === undefined ? '' : ' in-progress'}`,
      'aria-label': 'Servers and replication',
      'data-standbys': standbys.length,
    },
    h(
      'ul',
      { class: 'servers' },
      h(
        'li',
        { class: 'place first', 'data-key': first?.name ?? '' },
        first === undefined
          ? renderMissingPrimary()
          : renderServer(first, { isPrimary: true, lease, nowMs }),
      ),
      ...standbys.map((each, row) =>
        h(
          'li',
          { class: 'place', 'data-key': each.name, '--row': row + 1 },
          renderReplicationLink(each, cluster),
          renderServer(each, { isPrimary: false, lease: null, nowMs }),
        ),
      ),
    ),
    renderConnectPanel(cluster),
  );
}

const renderMissingPrimary = () =>
  h('div', { class: 'node vacant' }, renderIcon('none'), h('p', {}, 'The cluster has no primary.'));

/** @param {Pick<ServerStatus, 'state' | 'streaming' | 'late'>} server */
export const isReplicating = ({ state, streaming, late }) =>
  streaming || (late && /^(streaming|from the archive)/.test(state));

/**
 * Renders the arrow to a standby, labelled with its lag and replication mode.
 * @param {ServerStatus} server
 * @param {ClusterDetail} cluster
 */
function renderReplicationLink(server, { synchronousStandbys, primary }) {
  const streams = isReplicating(server);
  const text = streams
    ? server.lagBytes === null
      ? 'lag unknown'
      : `${formatBytes(server.lagBytes)} behind${server.late ? ' (delayed standby)' : ''}`
    : 'not connected';
  const isSynchronous = synchronousStandbys.includes(server.name);
  const upstream = server.follows?.server ?? primary;
  const kind = upstream === primary ? 'asynchronous' : `via ${upstream}`;
  return h(
    'p',
    { class: `link ${streams ? 'flows' : 'broken'}` },
    h('span', { class: 'lag' }, !streams && renderIcon('bad'), text),
    h('span', { class: 'arrow', 'aria-hidden': 'true' }),
    h('span', { class: 'kind' }, isSynchronous ? 'synchronous' : streams && kind),
  );
}

/**
 * @param {ServerStatus} server
 * @param {{ readonly isPrimary: boolean, readonly lease: Lease | null, readonly nowMs: number }} context
 */
function renderServer(server, { isPrimary, lease, nowMs }) {
  const { name, node, known, address, receivedLsn, timeline } = server;
  return h(
    'article',
    {
      class: `node ${isPrimary ? 'primary' : ''} ${known ? '' : 'silent'}`,
      'aria-label': `server ${name}`,
    },
    h('p', { class: 'place-name' }, h('span', {}, 'node'), ' ', node ?? 'unknown'),
    renderServerHeader(server, isPrimary),
    h(
      'dl',
      {},
      renderRow('address', h('code', {}, address ?? 'not published')),
      renderRow(
        'WAL',
        h('code', {}, receivedLsn ?? 'unknown'),
        timeline !== null && ` on timeline ${timeline}`,
      ),
      renderDiskSpace('data', server.dataVolume),
      renderArchiveStatus(server, nowMs),
      renderReplicationDelay(server),
      !isPrimary && renderRow('promotable', renderEligibility(server)),
    ),
    isPrimary && lease !== null && renderLease(lease),
  );
}

/**
 * @param {ServerStatus} server
 * @param {boolean} isPrimary
 */
function renderServerHeader(server, isPrimary) {
  const { name, role, state, nodeOutage } = server;
  const text = nodeOutage === undefined ? state : `node ${nodeOutage}`;
  const isHealthy = state === 'running' || isReplicating(server);
  const tone = isHealthy ? 'good' : state === 'unknown' ? 'bad' : 'warn';
  return h(
    'header',
    {},
    renderIcon(isPrimary ? 'primary' : 'standby'),
    h('h3', {}, name),
    h('span', { class: 'role' }, isPrimary ? 'primary' : (role ?? 'no role')),
    h('span', { class: `state ${tone}` }, renderIcon(tone), text),
  );
}

/**
 * @param {string} name
 * @param {...Child} value
 */
const renderRow = (name, ...value) => h('div', {}, h('dt', {}, name), h('dd', {}, ...value));

/**
 * Shows the standby's write, flush and replay lag, or the reason why replay is blocked.
 * @param {ServerStatus} server
 */
function renderReplicationDelay({ replication: status, replayHeldBy }) {
  if (replayHeldBy !== undefined) {
    return renderRow(
      'replay',
      h('span', { class: 'no' }, renderIcon('bad'), `blocked: ${replayHeldBy}`),
    );
  }
  const { written, flushed, replayed } = status?.positions ?? {};
  const text = Object.entries({ written, flushed, replayed }).flatMap(([name, position]) =>
    position?.delayMs == null ? [] : [`${name} ${position.delayMs.toFixed(1)} ms`],
  );
  return text.length === 0 ? null : renderRow('delay', text.join(', '));
}

/** @param {ServerStatus} server */
const renderEligibility = ({ eligible, because }) =>
  h('span', { class: eligible ? 'yes' : 'no ineligible' }, eligible ? 'yes' : `no: ${because}`);

/** @type {Readonly<Record<VolumeSpace['stage'], string>>} */
const STAGE_TONES = { ample: 'good', tight: 'warn', short: 'bad', full: 'bad' };
const STAGE_LABELS = { ample: '', tight: ' (low)', short: ' (critically low)', full: ' (full)' };

/**
 * @param {string} name
 * @param {VolumeSpace | null} volume
 */
function renderDiskSpace(name, volume) {
  if (volume === null) return null;
  const { sizeBytes, freeBytes, fullInMs, stage } = volume;
  const used = sizeBytes === 0 ? 0 : 1 - freeBytes / sizeBytes;
  const forecast =
    stage !== 'ample' && fullInMs !== null ? `, full in ${formatDuration(fullInMs)}` : '';
  return renderRow(
    name,
    h('span', {
      class: `meter ${STAGE_TONES[stage]}`,
      'aria-hidden': 'true',
      '--part': used.toFixed(3),
    }),
    `${formatBytes(freeBytes)} of ${formatBytes(sizeBytes)} free${STAGE_LABELS[stage]}${forecast}`,
  );
}

/**
 * @param {ServerStatus} server
 * @param {number} nowMs
 */
function renderArchiveStatus({ archive: status }, nowMs) {
  if (status === null) return null;
  const { failedSince, pausedLeftMs, lastArchivedAt, waiting, room: volume } = status;
  const free = volume === null ? '' : `, ${formatBytes(volume.freeBytes)} free`;
  const state =
    failedSince !== null
      ? h(
          'span',
          { class: 'no' },
          renderIcon('bad'),
          'started failing ',
          renderTime(failedSince, formatRelativeTime(failedSince, nowMs)),
        )
      : pausedLeftMs !== null
        ? `paused for ${formatDuration(pausedLeftMs)}`
        : lastArchivedAt === null
          ? 'nothing archived yet'
          : h(
              'span',
              {},
              'last WAL ',
              renderTime(lastArchivedAt, formatRelativeTime(lastArchivedAt, nowMs)),
            );
  return renderRow(
    'archive',
    state,
    renderArchiveLag(status.behindMs),
    waiting > 0 && `, ${waiting} pending`,
    free,
  );
}

/** The lag is measured about once a second, so smaller values are noise. */
const ARCHIVE_LAG_THRESHOLD_MS = 5000;

/** @param {number | null} behindMs */
function renderArchiveLag(behindMs) {
  if (behindMs === null) return ', lag unknown';
  return (
    behindMs > ARCHIVE_LAG_THRESHOLD_MS &&
    h('span', { class: 'no' }, `, ${formatDuration(behindMs)} behind`)
  );
}

/** The operator never grants a longer lease, regardless of `failover.ttl`. */
const MAX_OPERATOR_LEASE_MS = 6000;

/**
 * Renders the remaining lease time as a bar that shrinks until the next renewal.
 * @param {Lease} lease
 */
function renderLease({ ttlMs, leftMs }) {
  const left = leftMs ?? 0;
  const text =
    leftMs === null ? 'not granted' : `${(left / 1000).toFixed(1)} s of ${ttlMs / 1000} s`;
  return h(
    'p',
    { class: `lease ${left < Math.min(ttlMs, MAX_OPERATOR_LEASE_MS) / 3 ? 'short' : ''}` },
    h('span', {}, 'lease'),
    h('span', {
      class: 'bar',
      'aria-hidden': 'true',
      '--part': Math.min(1, left / ttlMs).toFixed(3),
    }),
    h('span', { class: 'left' }, text),
  );
}
