/**
 * Renders the cluster's conditions. Problems are always visible, and the rest are collapsed.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 * @typedef {import('../core/reporting/status').Condition} Condition
 */
import { h, renderIcon, renderMessage, renderTime } from './dom.mjs';
import { formatDuration } from './format.mjs';

/**
 * Lists the conditions that are cause for alarm. Those with the same text are listed once.
 * @param {ClusterDetail} cluster
 */
export function listAlarms({ conditions, headlines, inProgress = [] }) {
  const unmet = conditions.filter(({ status }) => status === 'False');
  const failed = unmet.filter(({ reason }) => !inProgress.includes(reason));
  const texts = failed.map(({ type, message }) => `${headlines[type]} ${message}`);
  return failed.filter((_, index) => texts.indexOf(texts[index] ?? '') === index);
}

/**
 * Renders the failed conditions, warnings and normal progress, or returns null if there are none.
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function renderProblems(cluster, nowMs) {
  const { conditions, inProgress = [], decision } = cluster;
  const problems = listAlarms(cluster);
  const warnings = cluster.warnings.filter(({ reason }) => !inProgress.includes(reason));
  const progress = [...conditions, ...cluster.warnings]
    .filter(({ reason, message }) => inProgress.includes(reason) && message !== decision.because)
    .map(({ message }) => message);
  if (problems.length + warnings.length + progress.length === 0) return null;
  // One unavailable server affects many conditions. They share an entry so that the cause stands out.
  const unknown = problems.filter(({ reason }) => reason === 'ServerUnavailable');
  const failed = problems.filter((each) => !unknown.includes(each));
  return h(
    'section',
    { class: 'attention', 'aria-label': 'Problems and warnings' },
    h(
      'ul',
      { class: 'conditions' },
      ...failed.map((each) => renderFailedCondition(each, cluster, nowMs)),
      unknown.length > 0 &&
        renderWarning({
          reason: 'ServerUnavailable',
          message: `Could not check these conditions because a server is unavailable: ${unknown.map(({ type }) => formatConditionType(type)).join(', ')}`,
        }),
      ...warnings.map(renderWarning),
      ...[...new Set(progress)].map(renderProgress),
    ),
  );
}

/** @param {string} text */
const renderProgress = (text) => h('li', { class: 'progress' }, renderIcon('wait'), text);

/** @param {{ readonly reason: string, readonly message: string }} warning */
const renderWarning = ({ reason, message }) =>
  h('li', { class: 'warning', 'data-key': reason }, renderIcon('warn'), h('strong', {}, message));

/**
 * Omits the condition's message if the decision above it already shows the same text.
 * @param {Condition} condition
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
function renderFailedCondition({ type, reason, message, since }, { headlines, decision }, nowMs) {
  const headline = headlines[type] ?? `condition ${type} is not met`;
  return h(
    'li',
    { class: 'problem', 'data-key': type },
    renderIcon('bad'),
    h(
      'div',
      {},
      h('strong', {}, headline.charAt(0).toUpperCase() + headline.slice(1)),
      h('code', {}, reason),
      since !== undefined &&
        h('small', {}, 'for ', renderTime(since, formatDuration(nowMs - Date.parse(since)))),
      h('a', { href: `/runbooks/${type}.md`, target: '_blank', rel: 'noopener' }, 'Runbook'),
      message !== decision.because && h('p', {}, renderMessage(message)),
    ),
  );
}

/** @param {ClusterDetail} cluster */
export function renderConditions({ conditions }) {
  const passing = conditions.filter(({ status }) => status === 'True');
  const verified = passing.filter(({ reason }) => reason === 'AsDeclared');
  const inactive = passing.filter((each) => !verified.includes(each));
  const counts = Object.entries({
    healthy: verified.length,
    'not met (see above)': conditions.length - passing.length,
    'not checked': inactive.length,
  }).flatMap(([label, count]) => (count === 0 ? [] : [`${count} ${label}`]));
  return h(
    'details',
    // The key keeps the panel expanded when sections above it appear or disappear.
    { class: 'panel', id: 'conditions', 'data-key': 'conditions' },
    h('summary', {}, h('h2', {}, 'Conditions'), ' ', h('small', {}, counts.join(', '))),
    h(
      'ul',
      { class: 'conditions healthy' },
      ...[...verified, ...inactive].map(({ type, reason, message }) =>
        h(
          'li',
          { 'data-key': type, class: reason !== 'AsDeclared' && 'inactive' },
          renderIcon(reason === 'AsDeclared' ? 'good' : 'none'),
          h('div', {}, h('strong', {}, formatConditionType(type)), h('p', {}, message)),
        ),
      ),
    ),
  );
}

/**
 * Converts a condition type to a label, such as `WalArchived` to `WAL archived`.
 * @param {string} type
 */
const formatConditionType = (type) =>
  type
    .replaceAll(/(?<!^)([A-Z])/g, (letter) => ` ${letter.toLowerCase()}`)
    .replace(/^Wal/, 'WAL')
    .replace(/^Off site/, 'Off-site');
