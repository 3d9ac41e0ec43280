/** Entry point of the web page. The URL fragment selects the cluster to display. */
import { renderActivity } from './activity.mjs';
import {
  renderClusterList,
  renderClusterTabs,
  renderEmptyState,
  renderClusterNotFound,
} from './clusters.mjs';
import { listAlarms, renderConditions, renderProblems } from './conditions.mjs';
import { h, renderIcon, patchElement } from './dom.mjs';
import { renderEvents } from './events.mjs';
import { formatTime } from './format.mjs';
import { renderDecision, renderHeadline } from './headline.mjs';
import { LagChart } from './lag.mjs';
import { renderOperations } from './operations.mjs';
import { renderRecovery } from './recovery.mjs';
import { subscribeToOverview } from './stream.mjs';
import { renderTopology } from './topology.mjs';

/** @typedef {import('./stream.mjs').DashboardData} DashboardData */

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** If no cluster is selected, the page shows the only cluster or lists all clusters. */
let selectedCluster = '';

// ── the cluster ──────────────────────────────────────────────────────────────────────────────

/** @type {LagChart | null} */
let chart = null;
/** @type {string | null} */
let chartedCluster = null;

/** @param {DashboardData} overview */
function renderOverview(overview) {
  const { cluster, clusters } = overview;
  const name = cluster?.cluster ?? null;
  if (chartedCluster !== name) {
    chart?.close();
    chartedCluster = name;
    chart = name === null ? null : new LagChart();
  }
  chart?.add(cluster, Date.parse(overview.at));
  patchContainer(byId('clusters'), renderClusterTabs(clusters, name));
  patchContainer(byId('content'), renderContent(overview));
  chart?.mount(byId('content').querySelector('.panel .chart[data-key]'));
  document.title = formatTitle(cluster);
}

/** @param {DashboardData['cluster']} cluster */
function formatTitle(cluster) {
  if (cluster === null) return 'pgswarm';
  const phase = cluster.phase === 'Ready' ? '' : ` · ${cluster.phase}`;
  const count = listAlarms(cluster).length;
  return `${count === 0 ? '' : `(${count}) `}${cluster.cluster}${phase} · pgswarm`;
}

/** @param {DashboardData} overview */
function renderContent({ at, clusters, cluster }) {
  const nowMs = Date.parse(at);
  if (cluster === null) {
    if (clusters.length === 0) return renderEmptyState();
    const name = selectedCluster || (clusters.length === 1 ? (clusters[0]?.name ?? '') : '');
    return name === '' ? renderClusterList(clusters) : renderClusterNotFound(name);
  }
  return h(
    'div',
    { class: 'cluster', 'data-key': cluster.cluster },
    renderHeadline(cluster, nowMs),
    renderDecision(cluster),
    renderProblems(cluster, nowMs),
    renderOperations(cluster),
    renderTopology(cluster, nowMs),
    renderConditions(cluster),
    renderActivity(cluster),
    h(
      'div',
      { class: 'columns' },
      h('div', {}, chart?.render(), renderRecovery(cluster, nowMs)),
      renderEvents(cluster, nowMs),
    ),
  );
}

/**
 * @param {HTMLElement} container
 * @param {Element} fresh
 */
function patchContainer(container, fresh) {
  const holder = container.cloneNode(false);
  if (!(holder instanceof HTMLElement)) return;
  holder.append(fresh);
  patchElement(container, holder);
}

// ── the connection ───────────────────────────────────────────────────────────────────────────

/**
 * @param {string | null} problem
 * @param {number | null} lastAtMs
 */
function renderConnectionState(problem, lastAtMs) {
  const label = problem === null ? 'live' : 'disconnected';
  const connection = byId('connection');
  if (connection.textContent !== label) {
    connection.replaceChildren(h('span', { class: 'dot', 'aria-hidden': 'true' }), label);
  }
  connection.classList.toggle('live', problem === null);
  document.body.classList.toggle('is-stale', problem !== null);
  const stale = byId('stale');
  stale.hidden = problem === null;
  if (problem === null) return;
  const since =
    lastAtMs === null
      ? 'No data has been received yet.'
      : `Last updated at ${formatTime(new Date(lastAtMs).toISOString())}.`;
  const text = `${problem.replace(/\.?$/, '.')} ${since} Retrying automatically.`;
  if (stale.textContent !== text) stale.replaceChildren(renderIcon('warn'), h('span', {}, text));
}

let unsubscribe = () => {};
function subscribeToSelectedCluster() {
  // Remove the token from the URL if a logged-in browser opens a `pgswarm page` link.
  if (location.hash.startsWith('#token=')) history.replaceState(null, '', '/');
  // Remove the query string that the login page adds when it redirects.
  if (location.search !== '') history.replaceState(null, '', `/${location.hash}`);
  unsubscribe();
  selectedCluster = decodeURIComponent(/^#\/(.*)$/.exec(location.hash)?.[1] ?? '');
  unsubscribe = subscribeToOverview(selectedCluster, {
    onUpdate: renderOverview,
    onConnectionChange: renderConnectionState,
  });
}

// ── the theme ────────────────────────────────────────────────────────────────────────────────

const THEMES = /** @type {const} */ ([
  [undefined, 'auto', 'Theme: system'],
  ['light', 'sun', 'Theme: light'],
  ['dark', 'moon', 'Theme: dark'],
]);

function renderThemeButton() {
  const root = document.documentElement;
  const current = THEMES.findIndex(([theme]) => theme === root.dataset['theme']);
  const [, name, label] = THEMES[Math.max(0, current)] ?? THEMES[0];
  const button = byId('theme');
  button.replaceChildren(renderIcon(name));
  button.setAttribute('aria-label', label);
  button.title = label;
  button.onclick = () => {
    const [next] = THEMES[(current + 1) % THEMES.length] ?? THEMES[0];
    if (next === undefined) {
      delete root.dataset['theme'];
      localStorage.removeItem('theme');
    } else {
      root.dataset['theme'] = next;
      localStorage.setItem('theme', next);
    }
    renderThemeButton();
    document.dispatchEvent(new Event('themechange'));
  };
}

renderThemeButton();
addEventListener('hashchange', () => {
  // Anchors such as `#content` do not select a cluster.
  if (/^(#\/.*)?$/.test(location.hash)) subscribeToSelectedCluster();
});
subscribeToSelectedCluster();
