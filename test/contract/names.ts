/** Captures the public names of rules, alerts and Docker objects. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load } from 'js-yaml';
import { RULES } from '../../src/core/reconcile/decide';
import { type Spec } from '../../src/core/model/spec/spec';
import { buildDesiredSwarmObjects } from '../../src/core/swarm/services/desired';
import { buildDesiredEndpoints } from '../../src/core/swarm/services/endpoints';
import { alertRules } from '../support/monitoring';
import { spec } from '../support/world';
import { specsRead } from './spec';

/** Rules of the previous release that described a state that can no longer occur. */
const OBSOLETE_RULES: readonly string[] = [];

export interface Names {
  /** Rule IDs appear in events, logs, `pgswarm why` and `pgswarm plan`. */
  readonly rules: readonly string[];
  readonly alerts: readonly string[];
  /** The stacks, keyed by their file name in `manifests`. */
  readonly stacks: Readonly<Record<string, Stack>>;
  /** The objects of a cluster `orders` with the servers `pg1` and `pg2`. */
  readonly cluster: ReturnType<typeof clusterNames>;
  /** The object names for each recorded cluster file. */
  readonly files: Readonly<Record<string, ReturnType<typeof clusterNames>>>;
}

export const namesOffered = (version: string): Names => ({
  rules: [...RULES.map(({ id }) => id), ...OBSOLETE_RULES],
  alerts: alertRules().map(({ alert }) => alert),
  stacks: Object.fromEntries(
    ['pgswarm', 'gitops', 'page'].map((name) => [`${name}.yaml`, stackIn(`${name}.yaml`)]),
  ),
  cluster: clusterNames(spec()),
  files: Object.fromEntries(
    Object.entries(specsRead(version)).map(([file, each]) => [file, clusterNames(each)]),
  ),
});

// ── the stack ────────────────────────────────────────────────────────────────────────────────

interface Stack {
  readonly services: readonly string[];
  /** The names that the networks have in Docker. */
  readonly networks: readonly string[];
  readonly volumes: readonly string[];
  readonly secrets: readonly string[];
  /** The ports published on the node. */
  readonly ports: readonly number[];
  /** The `${…}` variables that users can set when they deploy the stack. */
  readonly variables: readonly string[];
}

interface Service {
  readonly ports?: readonly { readonly published: number }[];
}

type Named = Readonly<Record<string, { readonly name?: string }>>;

function stackIn(file: string): Stack {
  const text = readFileSync(join(__dirname, '../../manifests', file), 'utf8');
  const stack = load(text) as Readonly<Record<string, Named | undefined>>;
  const namesOf = (kind: string): readonly string[] =>
    Object.entries(stack[kind] ?? {}).map(([key, { name }]) => name ?? key);
  const services = Object.values(stack['services'] ?? {}) as readonly Service[];
  return {
    services: Object.keys(stack['services'] ?? {}),
    networks: namesOf('networks'),
    volumes: namesOf('volumes'),
    secrets: namesOf('secrets'),
    ports: services.flatMap(({ ports = [] }) => ports.map(({ published }) => published)),
    variables: [...text.matchAll(/\$\{(?<name>\w+)/g)].map(({ groups }) => groups!['name']!),
  };
}

// ── a cluster ────────────────────────────────────────────────────────────────────────────────

/** The fields of `ServiceCreate` (Docker API v1.41) that contain names. */
interface ServiceSpec {
  readonly Name: string;
  readonly Labels: Readonly<Record<string, string>>;
  readonly TaskTemplate: {
    readonly ContainerSpec: {
      readonly Hostname?: string;
      readonly Mounts?: readonly { readonly Source?: string; readonly Target: string }[];
      readonly Secrets: readonly { readonly SecretName: string }[];
    };
    readonly Networks: readonly { readonly Target: string; readonly Aliases?: readonly string[] }[];
  };
}

function clusterNames(declared: Spec) {
  const around = {
    uid: 'uid',
    image: 'pgswarm',
    nodeIds: { pg1: 'id-n1', pg2: 'id-n2' },
    fingerprints: { control: 'f', replication: 'f', owner: 'f', endpoint: 'f' },
    first: null,
  };
  const { network, secrets, services } = buildDesiredSwarmObjects(declared, around);
  const endpoints = buildDesiredEndpoints(declared, around);
  return {
    network: network.name,
    secrets: secrets.map(({ name }) => name),
    endpoint:
      endpoints === null
        ? null
        : { network: endpoints.network.name, secret: endpoints.secret.name },
    services: Object.fromEntries(
      [...services, ...(endpoints?.services ?? [])].map((service) => {
        const { Name, Labels, TaskTemplate } = service.spec as unknown as ServiceSpec;
        const { Hostname, Mounts = [] } = TaskTemplate.ContainerSpec;
        const names = {
          hostname: Hostname,
          labels: Object.keys(Labels),
          networks: TaskTemplate.Networks.flatMap(({ Target, Aliases = [] }) => [
            Target,
            ...Aliases,
          ]),
          volumes: Mounts.flatMap(({ Source, Target }) =>
            Source === undefined ? [] : `${Source}:${Target}`,
          ),
        };
        return [Name, names] as const;
      }),
    ),
  };
}
