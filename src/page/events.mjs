/**
 * Renders the cluster's events on a time axis and as a list, newest first.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 * @typedef {import('../core/model/state').ClusterEvent} ClusterEvent
 * @typedef {import('./dom.mjs').Icon} Icon
 */
import { h, renderIcon, renderMessage, renderTime } from './dom.mjs';
import { formatTime, formatCount, formatDate, computeTimeTicks } from './format.mjs';

const VISIBLE_EVENTS_MAX = 60;

/** The first pattern that matches an event's rule ID determines its colour and icon. */
const EVENT_STYLES = /** @type {const} */ ([
  [/^(failover|record-loss)|-(refused|undo|give-up|failed)$/, 'bad', 'warn'],
  [/^(switchover|promotion|restore|override)/, 'busy', 'change'],
  [/^(declare|initialise|adopt|delete)/, 'accent', 'begin'],
]);

/**
 * @param {ClusterEvent} event
 * @returns {{ readonly tone: string, readonly shape: Icon }}
 */
export function getEventStyle({ rule }) {
  const [, tone, shape] = EVENT_STYLES.find(([pattern]) => pattern.test(rule)) ?? [
    null,
    'quiet',
    'begin',
  ];
  return { tone, shape };
}

/**
 * @param {ClusterDetail} cluster
 * @param {number} nowMs
 */
export function renderEvents({ events, losses }, nowMs) {
  const shown = events.slice(-VISIBLE_EVENTS_MAX);
  const unknown = losses.filter(({ measured }) => measured === null).length;
  return h(
    'section',
    { class: 'panel event-panel', 'aria-labelledby': 'events-title' },
    h('h2', { id: 'events-title' }, 'Events', h('small', {}, formatCount(events.length, 'event'))),
    losses.length > 0 &&
      h(
        'p',
        { class: 'note no' },
        renderIcon('warn'),
        `${formatCount(losses.length, 'failover')} with possible or confirmed data loss`,
        unknown > 0 && ` (${unknown} not measured)`,
      ),
    events.length === 0
      ? h('p', { class: 'empty' }, 'No events yet.')
      : renderEventAxis(shown, nowMs),
    h(
      'ol',
      { class: 'events scroll', tabindex: '0', 'aria-label': 'Events, newest first' },
      ...renderEventsByDay(shown.toReversed()),
    ),
  );
}

/** @param {readonly ClusterEvent[]} events newest first */
function renderEventsByDay(events) {
  let previousDate = '';
  return events.flatMap((event, index) => {
    const date = formatDate(event.at);
    const heading = date === previousDate ? [] : [h('li', { class: 'day' }, date)];
    previousDate = date;
    return [...heading, renderEvent(event, events.length - index)];
  });
}

/**
 * @param {ClusterEvent} event
 * @param {number} number
 */
function renderEvent(event, number) {
  const { tone, shape } = getEventStyle(event);
  return h(
    'li',
    { class: tone, 'data-key': `${event.at} ${event.rule} ${number}` },
    renderIcon(shape),
    renderTime(event.at, formatTime(event.at)),
    h('p', {}, renderMessage(event.message), ' ', h('code', {}, event.rule)),
  );
}

/**
 * @param {readonly ClusterEvent[]} events
 * @param {number} nowMs
 */
function renderEventAxis(events, nowMs) {
  const firstMs = Math.min(...events.map(({ at }) => Date.parse(at)), nowMs - 60_000);
  const startMs = firstMs - (nowMs - firstMs) * 0.02;
  const at = (/** @type {number} */ ms) =>
    `${(Math.min(1, (ms - startMs) / (nowMs - startMs)) * 100).toFixed(2)}%`;
  return h(
    'div',
    { class: 'event-axis', 'aria-hidden': 'true' },
    h(
      'div',
      { class: 'track' },
      ...events.map((event) =>
        h('span', {
          class: `mark ${getEventStyle(event).tone}`,
          title: `${formatTime(event.at)} ${event.message}`,
          '--at': at(Date.parse(event.at)),
        }),
      ),
    ),
    h(
      'div',
      { class: 'axis' },
      ...computeTimeTicks(startMs, nowMs, 4).map(({ atMs, label }) =>
        h('span', { '--at': at(atMs) }, label),
      ),
    ),
  );
}
