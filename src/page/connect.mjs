/** Renders the addresses that applications should connect to. */
import { h } from './dom.mjs';

/** @param {import('../core/reporting/overview').ClusterDetail} detail */
export function renderConnectPanel(detail) {
  const { cluster, endpoints, endpointStatuses = [], hostNames = [], servers } = detail;
  const hasEndpoint = endpoints.length > 0;
  const addresses = hasEndpoint ? endpoints : servers.flatMap(({ address }) => address ?? []);
  const instructions = hasEndpoint
    ? 'Applications can use any of these endpoint addresses. Each one routes connections to the current primary.'
    : [
        'Applications should list all of these servers and set ',
        h('code', {}, 'target_session_attrs=read-write'),
        ' to find the primary.',
      ];
  return h(
    'section',
    { class: 'panel connect', 'aria-labelledby': 'connect-title' },
    h('h2', { id: 'connect-title' }, 'Connect'),
    h('p', {}, addresses.length === 0 ? 'No addresses are available yet.' : instructions),
    h(
      'ul',
      { class: 'addresses' },
      addresses.map((address) => h('li', {}, h('code', {}, address))),
    ),
    hostNames.map(({ name, network }) =>
      h(
        'p',
        { class: 'note' },
        'Services on ',
        h('code', {}, network),
        ' can use ',
        h('code', {}, name),
        '.',
      ),
    ),
    endpointStatuses.map((status) => h('p', { class: 'note endpoint-load' }, describeLoad(status))),
    h(
      'p',
      { class: 'note' },
      'For a connection URI, run ',
      h('code', {}, `pgswarm connect ${cluster}`),
      '.',
    ),
  );
}

/** @param {import('../core/model/types/endpoint').EndpointStatus} status */
function describeLoad({ node, kind, load }) {
  const subject = kind === 'ro' ? `${node} (read-only)` : node;
  if (load === undefined) return `${subject}: the number of clients is unknown`;
  const { clients, waiting, connections, connectionsMax } = load;
  const pool =
    connectionsMax === undefined ? '' : `, ${connections} of ${connectionsMax} server connections`;
  return `${subject}: ${clients} connected, ${waiting} waiting${pool}`;
}
