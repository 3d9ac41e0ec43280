/** Renders the commented cluster file that `pgswarm init` prints. */
import { type OffSiteFields } from './off-site';
import { type NewClusterPlan, type PlannedNode } from './plan';
import { applicationNetworkName, endpointAlias } from '../../base/names';
import { DEFAULTS } from '../../model/spec/generated';
import { DEFAULT_SCHEDULE } from '../../model/spec/former-defaults';

export interface InitChoices {
  readonly offSite?: OffSiteFields;
  readonly requiresTls?: boolean;
  readonly publishes?: boolean;
}

/**
 * Renders the cluster file. `schemaUrl` tells editors where to find the schema for completion and
 * validation.
 */
export function renderClusterFile(
  plan: NewClusterPlan,
  schemaUrl: string,
  choices: InitChoices = {},
): string {
  const { cluster, postgresVersion, nodes, serverPort, endpointPort } = plan;
  const port = choices.publishes === true ? `, port: ${serverPort}` : '';
  const { retention } = DEFAULTS.backup;
  return [
    `# yaml-language-server: $schema=${schemaUrl}`,
    ...(choices.offSite === undefined
      ? ['#', '# To survive the loss of all nodes, add an off-site store (archive.remote).']
      : []),
    'apiVersion: pgswarm.dev/v1',
    'kind: PostgresCluster',
    'metadata:',
    `  name: ${formatYamlName(cluster)}`,
    'spec:',
    '  postgres:',
    '    # The major version must match the installed pgswarm image.',
    `    version: ${postgresVersion}`,
    ...renderMemorySettings(plan),
    '  primary: pg1',
    '  servers:',
    ...nodes.map(
      (node, index) => `    - { name: pg${index + 1}, node: { ${formatSelector(node)} }${port} }`,
    ),
    nodes.length === 1
      ? '    # A single server cannot fail over. Add servers on other nodes for high availability.'
      : '    # A standby is promoted automatically only if it has every acknowledged commit.',
    '  endpoint:',
    `    # Applications join the network ${applicationNetworkName(cluster)}, and connect to ${endpointAlias(cluster, 'rw')}.`,
    ...(choices.publishes === true
      ? [
          "    # Other clients connect to this port on any server's node.",
          `    port: ${endpointPort}`,
        ]
      : [
          '    # No port is published. For clients outside the Swarm, name one, which also requires TLS:',
          `    # port: ${endpointPort}`,
        ]),
    '    # Pass connections through unchanged.',
    `    pooling: ${DEFAULTS.endpoint.pooling}`,
    ...(choices.requiresTls === true || choices.publishes === true
      ? ['  tls: { mode: required }']
      : []),
    ...renderOffSite(cluster, choices),
    '  backup:',
    '    # Take a base backup at once, and then every day at 02:00 UTC.',
    '    schedules:',
    `      - { name: ${DEFAULT_SCHEDULE.name}, schedule: '${DEFAULT_SCHEDULE.schedule}' }`,
    '    # Keep every moment of the last seven days restorable, and at least two backups.',
    `    retention: { keep: ${retention.keep}, maxAge: ${retention.maxAge} }`,
    '    # A weekly restore drill needs space for a second copy of the data:',
    "    # drill: { schedule: '0 4 * * 0' }",
  ].join('\n');
}

export const offSiteSecretName = (cluster: string): string => `${cluster}-off-site`;

function renderOffSite(cluster: string, { offSite }: InitChoices): readonly string[] {
  if (offSite === undefined) return [];
  return [
    '  archive:',
    '    remote:',
    "      # The Docker secret with the encryption key and the store's credentials.",
    `      secret: ${formatYamlName(offSiteSecretName(cluster))}`,
    // JSON is valid YAML, and keeps each value a string.
    ...Object.entries(offSite).flatMap(([store, fields]) =>
      typeof fields === 'object' && fields !== null
        ? [
            `      ${store}:`,
            ...Object.entries(fields).map(
              ([name, value]) => `        ${formatKey(name)}: ${JSON.stringify(value ?? '')}`,
            ),
          ]
        : [`      ${store}: ${JSON.stringify(fields)}`],
    ),
  ];
}

const formatKey = (name: string): string => (/^\w+$/.test(name) ? name : JSON.stringify(name));

function renderMemorySettings({ memoryLimitMb }: NewClusterPlan): readonly string[] {
  if (memoryLimitMb === null) return [];
  return [
    '    parameters:',
    '      # These values are 25% and 75% of the memory limit.',
    `      shared_buffers: ${formatMegabytes(memoryLimitMb * 0.25)}`,
    `      effective_cache_size: ${formatMegabytes(memoryLimitMb * 0.75)}`,
    '  resources:',
    '    # Each server may use about half of the memory available on the smallest node.',
    `    limits: { memory: ${formatMegabytes(memoryLimitMb)} }`,
  ];
}

const formatMegabytes = (mb: number): string => (mb % 1024 === 0 ? `${mb / 1024}GB` : `${mb}MB`);

const formatSelector = (node: PlannedNode): string =>
  'id' in node ? `id: ${formatYamlName(node.id)}` : `hostname: ${formatYamlName(node.hostname)}`;

/** Matches names that a YAML 1.1 or 1.2 parser might read as a number, date, Boolean or null. */
const AMBIGUOUS_NAME_PATTERN = /^(\d.*|e-?\d+|y|n|yes|no|on|off|true|false|null)$/i;

/** Quotes a name if YAML could misinterpret it. Valid names never need escaping. */
const formatYamlName = (name: string): string =>
  AMBIGUOUS_NAME_PATTERN.test(name) ? `'${name}'` : name;
