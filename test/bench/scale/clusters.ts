/**
 * Generates any number of idle clusters by renaming copies of one simulated cluster. Each has a
 * primary and a standby on separate nodes, with leases and archives.
 */
import {
  decodeControlKey,
  deriveSecrets,
  computeSecretFingerprints,
  type ClusterSecrets,
} from '../../../src/adapters/keys';
import { type ObservedNode, type ObservedSwarm } from '../../../src/core/model/observation';
import { type Report } from '../../../src/core/model/protocol';
import { type SpecRecord } from '../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../src/core/model/state';
import { empty, settle } from '../../support/world';

/** The root key of the benchmark's temporary installation. */
export const ROOT_KEY = Buffer.alloc(32, 7);
/** This node hosts no primary, so the operator has no reason to hand over leadership. */
export const OPERATOR_NODE = 'n3';
export const IMAGE = 'pgswarm:test';
const UID = '0123456789abcdef';

export interface Pair {
  readonly name: string;
  readonly record: SpecRecord;
  readonly state: ClusterState;
  readonly swarm: ObservedSwarm;
  readonly reports: readonly Report[];
  readonly key: Buffer;
  readonly fingerprints: ClusterSecrets;
}

/** Placeholders that are replaced for each cluster. They must not match any other text. */
const TEMPLATE = {
  name: 'cluster-template',
  subnet: '10.99.99.0/24',
  port: 59_999,
  fingerprints: {
    control: 'template-c',
    replication: 'template-r',
    owner: 'template-o',
    endpoint: 'template-e',
  },
};

const FAILOVER = {
  mode: 'automatic' as const,
  ...{
    ttlMs: 5_000,
    lagBytesMax: 16 * 1024 ** 2,
    delayMs: 0,
    diskTimeoutMs: 15_000,
    priorities: {},
  },
  ...{ failback: 'hold' as const, failbackAfterMs: 300_000 },
};

const ROOM = { sizeBytes: 100e9, freeBytes: 60e9, fullInMs: null, stage: 'ample' as const };

/** Returns the same clusters on every call. */
export const pairs = (count: number): readonly Pair[] =>
  pairsNamed(Array.from({ length: count }, (_, index) => `db-${String(index).padStart(4, '0')}`));

export function pairsNamed(names: readonly string[]): readonly Pair[] {
  const text = JSON.stringify(template());
  return names.map((name, index) => pairOf(text, name, index));
}

export const nodes = (): readonly ObservedNode[] => empty().observation.swarm?.nodes ?? [];

function pairOf(text: string, name: string, index: number): Pair {
  const secrets = deriveSecrets(ROOT_KEY, name, UID);
  const marks = computeSecretFingerprints(secrets);
  const subnet = `10.${100 + Math.floor(index / 256)}.${index % 256}.0/24`;
  const replacements: readonly [string, string][] = [
    [TEMPLATE.name, name],
    [TEMPLATE.subnet, subnet],
    [String(TEMPLATE.port), String(20_000 + index)],
    [TEMPLATE.fingerprints.control, marks.control],
    [TEMPLATE.fingerprints.replication, marks.replication],
    [TEMPLATE.fingerprints.owner, marks.owner],
  ];
  const own = replacements.reduce((all, [from, to]) => all.replaceAll(from, to), text);
  const pair = JSON.parse(own) as ReturnType<typeof template>;
  return { ...pair, name, key: decodeControlKey(secrets), fingerprints: marks };
}

function template(): Pick<Pair, 'record' | 'state' | 'swarm' | 'reports'> {
  const { name: cluster, subnet, port } = TEMPLATE;
  const servers = ['pg1', 'pg2'].map((name, index) => ({
    ...{ name, port },
    node: { hostname: `n${index + 1}` },
  }));
  const declared = empty({ cluster, network: { subnet }, servers, failover: FAILOVER });
  const start = { ...declared, image: IMAGE, newUid: UID, fingerprints: TEMPLATE.fingerprints };
  const { record, state, observation } = settle(start).situation;
  const { swarm, reports } = observation;
  if (state === null || swarm === null) throw new Error('the model did not create a cluster');
  const tasks = swarm.services.map(({ name: service }, index) => ({
    ...{ id: `task-${service}`, service, nodeId: `id-n${index + 1}`, error: null },
    ...{ state: 'running', desiredState: 'running', createdAt: '2026-01-01T00:00:00.000Z' },
  }));
  const said = Object.values(reports).map(({ report }) => withVolumes(report));
  return { record, state, swarm: { ...swarm, tasks }, reports: said };
}

/** Adds the volume details that real servers report but the model omits. */
function withVolumes(report: Report): Report {
  const last = {
    ...{ file: '000000010000000000000002', at: '2026-01-01T00:09:00.000Z' },
    endLsn: '0/3000000',
  };
  return {
    ...report,
    taskId: `task-pgswarm-${report.cluster}-${report.server}`,
    dataVolume: ROOM,
    archive: {
      last,
      failure: null,
      waiting: 0,
      pausedLeftMs: null,
      hasWalOf: [],
      room: ROOM,
      window: null,
    },
  };
}
