/**
 * Renders the top of a cluster's page: its name, phase and key facts, and the operator's activity.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 * @typedef {import('../core/reporting/status').ClusterPhase} Phase
 * @typedef {import('./dom.mjs').Icon} Icon
 */
import { h, renderIcon, renderTime } from './dom.mjs';
import { formatRelativeTime, formatDowntime, formatBytes } from './format.mjs';

/** @type {Readonly<Record<Phase, { readonly tone: string, readonly icon: Icon }>>} */
const PHASE_STYLES = {
  Ready: { tone: 'good', icon: 'good' },
  Degraded: { tone: 'warn', icon: 'warn' },
  Unavailable: { tone: 'bad', icon: 'bad' },
  Failover: { tone: 'bad', icon: 'change' },
  Switchover: { tone: 'busy', icon: 'change' },
  Creating: { tone: 'busy', icon: 'wait' },
  Paused: { tone: 'warn', icon: 'pause' },
  Deleting: { tone: 'busy', icon: 'none' },
};

/** @param {Phase} phase */
export const renderPhaseBadge = (phase) =>
  h(
    'span',
    { class: `badge ${PHASE_STYLES[phase].tone}` },
    renderIcon(PHASE_STYLES[phase].icon),
    phase,
  );

/**
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function renderHeadline(cluster, nowMs) {
  const { primary, term, timeline, generation, synchronous, lastChange } = cluster;
  return h(
    'header',
    { class: 'headline' },
    h('h1', {}, cluster.cluster, ' ', renderPhaseBadge(cluster.phase)),
    renderWriteAvailability(cluster),
    h(
      'dl',
      { class: 'facts' },
      cluster.plannedWork !== undefined && renderFact('planned', cluster.plannedWork),
      renderFact('primary', primary ?? 'none'),
      renderFact('term', term),
      renderFact('timeline', timeline ?? 'unknown'),
      renderFact('generation', generation),
      synchronous !== null && renderFact('commits wait for', synchronous.wanted ?? 'no standby'),
      lastChange !== null && renderFact('last change', renderLastChange(lastChange, nowMs)),
    ),
  );
}

/**
 * @param {string} name
 * @param {import('./dom.mjs').Child} value
 */
const renderFact = (name, value) => h('div', {}, h('dt', {}, name), h('dd', {}, value));

/**
 * @param {import('../core/model/state').LastRoleChange} change
 * @param {number} nowMs
 */
function renderLastChange(change, nowMs) {
  const { kind, from, to, writeGapMs, areCommitsWaiting, at } = change;
  const servers = from === null || from === to ? to : `${from} → ${to}`;
  const text = [`${kind} ${servers}`];
  if (writeGapMs !== null) text.push(`${formatDowntime(writeGapMs)} write downtime`);
  if (areCommitsWaiting) text.push('commits are still waiting for a standby');
  if (kind === 'failover') text.push(formatDataLoss(change));
  return h('span', {}, `${text.join(', ')}, `, renderTime(at, formatRelativeTime(at, nowMs)));
}

/** @param {import('../core/model/state').LastRoleChange} failover */
function formatDataLoss({ loss, lostBytes }) {
  if (loss === 'none') return 'no data lost';
  if (loss === 'measured') return `${formatBytes(lostBytes)} lost`;
  return lostBytes === 0
    ? 'data loss unknown'
    : `data loss unknown (at least ${formatBytes(lostBytes)})`;
}

/**
 * Shows whether the cluster is accepting writes.
 * @param {ClusterDetail} cluster
 */
export function renderWriteAvailability({ primary, servers, phase, conditions, inProgress = [] }) {
  const server = servers.find(({ name, role }) => name === primary && role === 'primary');
  const ready = conditions.find(({ type }) => type === 'Ready');
  if (server !== undefined && ready?.status === 'True') {
    const text = `Accepting writes: the primary is ${server.name} on ${server.node ?? 'an unknown node'}`;
    return h('p', { class: 'answer good' }, renderIcon('good'), text);
  }
  const isExpected = ready !== undefined && inProgress.includes(ready.reason);
  const text = `Not accepting writes${phase === 'Creating' ? ' yet: the cluster is being created' : ''}`;
  return h(
    'p',
    { class: `answer ${isExpected ? 'busy' : 'bad'}` },
    renderIcon(isExpected ? 'wait' : 'bad'),
    text,
  );
}

/**
 * Renders the operator's current action or reason for waiting, followed by its other findings.
 * @param {ClusterDetail} cluster
 */
export function renderDecision({ decision, steps, findings, change, phase, conditions }) {
  const { rule, because } = decision;
  const failed = conditions.filter(({ status }) => status === 'False');
  const others = findings.filter(
    (each) => !failed.some(({ message }) => message.includes(each.because)),
  );
  const isIdle = rule === 'steady';
  // The operator is also idle when it cannot fix a problem, such as a rejected spec.
  if (isIdle && failed.length > 0) return null;
  const isBusy = steps.length > 0 || change !== null;
  const [title, tone] = isIdle
    ? ['Idle', 'idle']
    : isBusy
      ? ['In progress', 'busy']
      : ['Waiting', PHASE_STYLES[phase].tone];
  return h(
    'section',
    { class: `decision ${tone ?? ''}`, 'aria-label': 'Operator activity' },
    h(
      'p',
      { class: 'because' },
      renderIcon(isIdle ? 'none' : isBusy ? 'change' : 'wait'),
      h('strong', {}, `${title}:`),
      h('span', {}, because),
      h('code', { title: 'ID of the rule that made this decision' }, rule),
    ),
    change !== null && renderRoleChangeProgress(change),
    steps.length > 0 && h('ol', { class: 'steps' }, ...steps.map((each) => h('li', {}, each))),
    others.length > 0 &&
      h(
        'ul',
        { class: 'findings' },
        ...others.map((each) => h('li', {}, h('span', {}, each.because), h('code', {}, each.rule))),
      ),
  );
}

/** The phases of a role change, in order. Only a failover has an election. */
const PHASE_ORDER = /** @type {const} */ (['electing', 'checkpointing', 'stopping', 'promoting']);

/**
 * Renders the phases of a switchover or failover and highlights the current phase.
 * @param {import('../core/reporting/published').PublishedRoleChange} change
 */
function renderRoleChangeProgress({ kind, from, to, phase }) {
  const phases = PHASE_ORDER.filter((each) =>
    kind === 'failover' ? each === 'electing' || each === 'promoting' : each !== 'electing',
  );
  return h(
    'p',
    { class: 'phases' },
    h('strong', {}, `${kind} ${from} → ${to ?? '?'}`),
    ...phases.map((each) =>
      h('span', each === phase ? { class: 'current', 'aria-current': 'step' } : {}, each),
    ),
  );
}
