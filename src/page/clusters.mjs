/**
 * Renders the cluster tabs, and the cluster list that appears when no cluster is selected.
 * @typedef {import('../core/reporting/overview').ClusterSummary} ClusterSummary
 */
import { h, renderIcon, renderMessage } from './dom.mjs';
import { formatBytes } from './format.mjs';
import { renderPhaseBadge } from './headline.mjs';
import { isReplicating } from './topology.mjs';

/** @param {string} name */
export const buildClusterLink = (name) => `#/${encodeURIComponent(name)}`;

/** With more clusters than this, only the selected cluster gets a tab. */
const TABS_MAX = 6;

/**
 * @param {readonly ClusterSummary[]} clusters
 * @param {string | null} selected
 */
export function renderClusterTabs(clusters, selected) {
  if (clusters.length < 2) return h('ul');
  const tabs =
    clusters.length > TABS_MAX ? clusters.filter(({ name }) => name === selected) : clusters;
  return h(
    'ul',
    {},
    h(
      'li',
      {},
      h('a', { href: '#/', 'aria-current': selected === null && 'page' }, 'All clusters'),
    ),
    ...tabs.map(({ name, troubles }) =>
      h(
        'li',
        { 'data-key': name },
        h(
          'a',
          { href: buildClusterLink(name), 'aria-current': name === selected && 'page' },
          name,
          troubles.length > 0 &&
            h('span', { class: 'count', title: troubles.join('; ') }, troubles.length),
        ),
      ),
    ),
  );
}

/** @param {readonly ClusterSummary[]} clusters */
export function renderClusterList(clusters) {
  return h(
    'section',
    { 'aria-labelledby': 'all-title' },
    h('h1', { id: 'all-title' }, 'All clusters'),
    h('ul', { class: 'cards' }, ...clusters.map(renderClusterCard)),
  );
}

/** @param {ClusterSummary} cluster */
function renderClusterCard({ name, phase, servers, primary, troubles }) {
  return h(
    'li',
    { 'data-key': name },
    h(
      'a',
      { class: 'card', href: buildClusterLink(name) },
      h('h2', {}, name, ' ', renderPhaseBadge(phase)),
      h(
        'ul',
        { class: 'rows' },
        ...servers.map((server) =>
          h(
            'li',
            { class: server.name === primary ? 'primary' : '' },
            renderIcon(server.name === primary ? 'primary' : 'standby'),
            h('strong', {}, server.name),
            h('span', {}, server.node ?? 'no node'),
            h(
              'span',
              { class: server.state === 'running' || isReplicating(server) ? '' : 'no' },
              server.lagBytes === null
                ? server.state
                : `${server.state}, ${formatBytes(server.lagBytes)}`,
            ),
          ),
        ),
      ),
      troubles.map((each) => h('p', { class: 'no' }, renderIcon('warn'), renderMessage(each))),
    ),
  );
}

export const renderEmptyState = () =>
  h(
    'section',
    { class: 'blank' },
    h('h1', {}, 'No clusters yet'),
    h('p', {}, 'To create a cluster, run these commands on a Swarm manager:'),
    h('pre', {}, h('code', {}, 'pgswarm init orders > orders.yaml\npgswarm apply -f orders.yaml')),
    h('p', {}, 'The cluster appears here as soon as you apply its file.'),
  );

/** @param {string} name */
export const renderClusterNotFound = (name) =>
  h(
    'section',
    { class: 'blank' },
    h('h1', {}, `Cluster ${name} not found`),
    h('p', {}, 'The cluster does not exist, or the operator has not observed it yet.'),
    h('p', {}, h('a', { href: '#/' }, 'All clusters')),
  );
