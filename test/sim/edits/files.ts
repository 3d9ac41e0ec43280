/** Generates valid cluster files, each as an edit of an earlier one. */
import { validateDocument } from '../../../src/adapters/files/documents';
import { type Spec } from '../../../src/core/model/spec/spec';
import { type Random } from '../kernel/random';
import { FIVE_NODES } from '../large';
import { withDirectAccess } from '../../support/documents';

export interface Bounds {
  readonly names: readonly string[];
  readonly nodes: readonly string[];
  readonly counts: readonly number[];
  readonly variesFailover: boolean;
  readonly variesImage?: boolean;
}

export const hasImageEdits = (seed: number): boolean => seed % 1000 >= 750 && seed % 1000 < 850;

export const SMALL: Bounds = {
  names: ['pg1', 'pg2', 'pg3', 'pg4', 'pg5', 'pg6'],
  nodes: ['n1', 'n2', 'n3'],
  counts: [1, 2, 2, 3, 3, 3],
  variesFailover: false,
};

export const LARGE: Bounds = {
  names: [...SMALL.names, 'pg7', 'pg8'],
  nodes: FIVE_NODES,
  counts: [2, 3, 3, 4, 4],
  variesFailover: true,
};

interface ServerEntry {
  readonly name: string;
  readonly node: { readonly hostname: string };
  readonly port: number;
  readonly upstream?: string;
  readonly applyDelay?: string;
}

/** The alternatives for each section of the file. Null omits the section. */
const SECTIONS: Readonly<Record<string, readonly unknown[]>> = {
  replication: [
    null,
    { synchronous: false },
    { synchronous: { number: 1, durability: 'preferred' } },
    { synchronous: { number: 1, durability: 'required' } },
    { synchronous: { number: 1, durability: 'required' } },
    { synchronous: { mode: 'first', number: 1, durability: 'required' } },
    { synchronous: { number: 2, durability: 'required' } },
  ],
  postgres: [{}, { shared_buffers: '256MB' }, { shared_buffers: '512MB' }].map((parameters) => ({
    version: 17,
    parameters,
  })),
  resources: [null, { limits: { memory: '2GB' } }, { limits: { memory: '4GB' } }],
  tls: [null, { mode: 'required' }],
  endpoint: [null, null, { port: 6432 }, { port: 6433, readOnlyPort: 6434 }],
};

const preloading = (library: string): unknown => ({
  version: 17,
  parameters: { shared_preload_libraries: library },
});

/** A simulated image has the library that its name ends with. */
const IMAGES: readonly Readonly<Record<string, unknown>>[] = [
  { image: null, postgres: { version: 17 } },
  { image: 'pgswarm:pgaudit', postgres: { version: 17 } },
  { image: 'pgswarm:pgaudit', postgres: preloading('pgaudit') },
  { image: 'pgswarm:pg_squeeze', postgres: preloading('pg_squeeze') },
];

export interface ClusterFile {
  readonly servers: readonly ServerEntry[];
  readonly primary: string;
  readonly sections: Readonly<Record<string, unknown>>;
  readonly spec: Spec;
}

/** Returns a valid file. If `before` is given, the file keeps some of its parts. */
export function generateFile(
  random: Random,
  before: ClusterFile | null,
  bounds: Bounds,
): ClusterFile {
  for (;;) {
    const servers = generateServers(random, before?.servers ?? [], bounds);
    const keeps = (share: number): boolean => before !== null && random.chance(share);
    const primary = (keeps(0.4) ? before?.primary : undefined) ?? random.pick(servers).name;
    const sections = Object.fromEntries(
      Object.entries(SECTIONS).map(([name, values]) => [
        name,
        keeps(0.6) ? before?.sections[name] : random.pick(values),
      ]),
    );
    if (bounds.variesFailover) sections['failover'] = generateFailover(random, servers);
    if (bounds.variesImage === true) Object.assign(sections, random.pick(IMAGES));
    const document = {
      apiVersion: 'pgswarm.dev/v1',
      kind: 'PostgresCluster',
      metadata: { name: 'orders' },
      spec: { ...sections, primary, servers, network: { subnet: '10.0.200.0/24' } },
    };
    const { spec } = validateDocument(
      withDirectAccess(
        JSON.parse(JSON.stringify(document, (_, value: unknown) => value ?? undefined)),
      ),
    );
    if (spec !== null) return { servers, primary, sections, spec };
  }
}

const generateFailover = (random: Random, servers: readonly ServerEntry[]): unknown => ({
  mode: random.chance(0.15) ? 'manual' : 'automatic',
  priorities: Object.fromEntries(
    servers.map(({ name }) => [name, random.pick([0, 100, 100, 200])]),
  ),
});

function generateServers(
  random: Random,
  before: readonly ServerEntry[],
  { names, nodes, counts }: Bounds,
): readonly ServerEntry[] {
  const count = random.pick(counts);
  const keptShare = random.pick([0, 0.6, 0.6, 1]);
  const servers = before
    .filter(() => random.chance(keptShare))
    .slice(0, count)
    .map(({ name, node, port }) => ({
      name,
      node: random.chance(0.05) ? { hostname: random.pick(nodes) } : node,
      port: random.chance(0.1) ? random.pick([5432, 5433]) : port,
    }));
  while (servers.length < count) {
    const taken = [...before, ...servers].map(({ name }) => name);
    const free = nodes.filter((each) => servers.every(({ node }) => node.hostname !== each));
    servers.push({
      name: random.pick(names.filter((name) => !taken.includes(name))),
      node: { hostname: random.pick(free) },
      port: random.chance(0.2) ? 5433 : 5432,
    });
  }
  return servers.map((server) => ({
    ...server,
    ...(random.chance(0.08) ? { upstream: random.pick(servers).name } : {}),
    ...(random.chance(0.08) ? { applyDelay: '1m' } : {}),
  }));
}
