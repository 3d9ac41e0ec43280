/**
 * What a cluster is, and what happens to it now: its name and phase, the decision of this moment,
 * and the conditions with their reasons.
 * @typedef {import('../core/overview').ClusterDetail} ClusterDetail
 * @typedef {import('../core/status').Phase} Phase
 * @typedef {import('../core/status').Condition} Condition
 * @typedef {import('./dom.mjs').Icon} Icon
 */
import { h, icon, time } from './dom.mjs';
import { age, gap, size } from './format.mjs';

/** @type {Readonly<Record<Phase, { readonly tone: string, readonly icon: Icon }>>} */
const PHASES = {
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
export const badge = (phase) =>
  h('span', { class: `badge ${PHASES[phase].tone}` }, icon(PHASES[phase].icon), phase);

/**
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function headline(cluster, nowMs) {
  const { primary, term, timeline, generation, synchronous, lastChange, endpoints = [] } = cluster;
  return h(
    'header',
    { class: 'headline' },
    h('h1', {}, cluster.cluster, ' ', badge(cluster.phase)),
    answer(cluster),
    h(
      'dl',
      { class: 'facts' },
      fact('primary', primary ?? 'none'),
      endpoints.length > 0 && fact('endpoint', endpoints.join(', ')),
      fact('term', term),
      fact('timeline', timeline ?? 'unknown'),
      fact('generation', generation),
      synchronous !== null && fact('commits wait for', synchronous.wanted ?? 'nobody'),
      lastChange !== null && fact('last change', changeText(lastChange, nowMs)),
    ),
  );
}

/**
 * @param {string} name
 * @param {import('./dom.mjs').Child} value
 */
const fact = (name, value) => h('div', {}, h('dt', {}, name), h('dd', {}, value));

/**
 * @param {import('../core/state').LastChange} change
 * @param {number} nowMs
 */
function changeText(change, nowMs) {
  const { kind, from, to, writeGapMs, areCommitsWaiting, at } = change;
  const servers = from === null || from === to ? to : `${from} → ${to}`;
  const words = [`${kind} ${servers}`];
  if (writeGapMs !== null) words.push(`${gap(writeGapMs)} without writes`);
  if (areCommitsWaiting) words.push('commits wait for a standby still');
  if (kind === 'failover') words.push(lossText(change));
  return h('span', {}, `${words.join(', ')}, `, time(at, age(at, nowMs)));
}

/** @param {import('../core/state').LastChange} failover */
function lossText({ loss, lostBytes }) {
  if (loss === 'none') return 'nothing lost';
  if (loss === 'measured') return `${size(lostBytes)} lost`;
  return lostBytes === 0 ? 'loss unknown' : `loss unknown (at least ${size(lostBytes)})`;
}

/**
 * What a person wants to know first.
 * @param {ClusterDetail} cluster
 */
export function answer({ primary, servers, phase, conditions }) {
  const server = servers.find(({ name, role }) => name === primary && role === 'primary');
  const ready = conditions.find(({ type }) => type === 'Ready');
  const canWrite = server !== undefined && ready?.status === 'True';
  const [tone, words] = canWrite
    ? ['good', `Clients can write: ${server.name} on ${server.node ?? 'its node'} is the primary`]
    : phase === 'Creating'
      ? ['busy', 'Clients cannot write yet: the cluster is being created']
      : ['bad', 'Clients cannot write'];
  return h('p', { class: `answer ${tone}` }, icon(canWrite ? 'good' : 'bad'), words);
}

/**
 * @param {readonly Condition[]} conditions
 * @returns {readonly Condition[]}
 */
export const troublesOf = (conditions) => conditions.filter(({ status }) => status === 'False');

/**
 * What is not as it should be, with what to do; null: nothing.
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function attention({ conditions: all, warnings = [], decision: { because } }, nowMs) {
  const troubles = troublesOf(all);
  if (troubles.length + warnings.length === 0) return null;
  // One unavailable server affects many conditions. They share an entry so that the cause stands out.
  const unknown = troubles.filter(({ reason }) => reason === 'ServerUnavailable');
  const failed = troubles.filter((each) => !unknown.includes(each));
  return h(
    'section',
    { class: 'attention', 'aria-label': 'What needs attention' },
    h(
      'ul',
      { class: 'conditions' },
      ...failed.map((each) => trouble(each, because, nowMs)),
      unknown.length > 0 &&
        warning({
          reason: 'ServerUnavailable',
          message: `Unknown while a server is unavailable: ${unknown.map(({ type }) => words(type)).join(', ')}`,
        }),
      ...warnings.map(warning),
    ),
  );
}

/** @param {import('../core/conditions/warnings').Warning} warning */
const warning = ({ reason, message }) =>
  h('li', { class: 'warning', 'data-key': reason }, icon('warn'), h('strong', {}, message));

/**
 * The decision of this moment: what is done, or what is waited for, and what else was found.
 * @param {ClusterDetail} cluster
 */
export function decision({
  decision: { rule, because },
  steps,
  findings,
  change,
  phase,
  conditions,
}) {
  const isSaid = (/** @type {string} */ sentence) =>
    troublesOf(conditions).some(({ message }) => message.includes(sentence));
  const others = findings.filter((each) => !isSaid(each.because));
  const isQuiet = rule === 'steady';
  // The operator is also idle when it cannot fix a problem, such as a rejected spec.
  if (isQuiet && troublesOf(conditions).length > 0) return null;
  const isBusy = steps.length > 0 || change !== null;
  const [title, tone] = isQuiet
    ? ['Nothing to do', 'idle']
    : isBusy
      ? ['Now it does', 'busy']
      : ['Now it waits', PHASES[phase].tone];
  return h(
    'section',
    { class: `decision ${tone ?? ''}`, 'aria-label': 'The decision of this moment' },
    h(
      'p',
      { class: 'because' },
      icon(isQuiet ? 'none' : isBusy ? 'change' : 'wait'),
      h('strong', {}, `${title}:`),
      h('span', {}, because),
      h('code', { title: 'the rule that decided' }, rule),
    ),
    change !== null && phases(change),
    steps.length > 0 && h('ol', { class: 'steps' }, ...steps.map((each) => h('li', {}, each))),
    others.length > 0 &&
      h(
        'ul',
        { class: 'findings' },
        ...others.map((each) => h('li', {}, h('span', {}, each.because), h('code', {}, each.rule))),
      ),
  );
}

/** In the order in which they come; a switchover does not elect. */
const PHASE_ORDER = /** @type {const} */ (['electing', 'checkpointing', 'stopping', 'promoting']);

/**
 * How far a change of role is.
 * @param {import('../core/state').RoleChange} change
 */
function phases({ kind, from, to, phase }) {
  const own = PHASE_ORDER.filter((each) =>
    kind === 'failover' ? each === 'electing' || each === 'promoting' : each !== 'electing',
  );
  return h(
    'p',
    { class: 'phases' },
    h('strong', {}, `${kind} ${from} → ${to ?? '?'}`),
    ...own.map((each) =>
      h('span', each === phase ? { class: 'current', 'aria-current': 'step' } : {}, each),
    ),
  );
}

/**
 * @param {ClusterDetail} cluster
 */
export function conditions({ conditions: all }) {
  const fine = all.filter(({ status }) => status === 'True');
  const verified = fine.filter(({ reason }) => reason === 'AsDeclared');
  const inactive = fine.filter((each) => !verified.includes(each));
  const counts = Object.entries({
    met: verified.length,
    'not met': all.length - fine.length,
    'not checked': inactive.length,
  }).flatMap(([label, count]) => (count === 0 ? [] : [`${count} ${label}`]));
  return h(
    'section',
    { class: 'panel', id: 'conditions', 'aria-labelledby': 'conditions-title' },
    h('h2', { id: 'conditions-title' }, 'Conditions', h('small', {}, counts.join(', '))),
    h(
      'ul',
      { class: 'conditions fine' },
      ...[...verified, ...inactive].map(({ type, reason, message }) =>
        h(
          'li',
          { 'data-key': type, class: reason !== 'AsDeclared' && 'inactive' },
          icon(reason === 'AsDeclared' ? 'good' : 'none'),
          h('div', {}, h('strong', {}, words(type)), h('p', {}, message)),
        ),
      ),
    ),
  );
}

/**
 * @param {Condition} condition
 * @param {string} said What stands above already.
 * @param {number} nowMs
 */
function trouble({ type, reason, message, since }, said, nowMs) {
  return h(
    'li',
    { class: 'trouble', 'data-key': type },
    icon('bad'),
    h(
      'div',
      {},
      h('strong', {}, `not ${words(type)}`),
      h('code', {}, reason),
      since !== undefined &&
        h('small', {}, 'since ', time(since, age(since, nowMs).replace(' ago', ''))),
      h('a', { href: `/runbooks/${type}.md`, target: '_blank', rel: 'noopener' }, 'what to do'),
      message !== said && h('p', {}, message),
    ),
  );
}

/**
 * `WalArchived` → `WAL archived`.
 * @param {string} type
 */
const words = (type) =>
  type.replaceAll(/(?<!^)([A-Z])/g, (letter) => ` ${letter.toLowerCase()}`).replace(/^Wal/, 'WAL');
