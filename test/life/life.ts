/**
 * One lifecycle test run, called a life: a local cluster and the model of its expected contents.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { type Layout } from './layout';
import { type Situation } from './situations';
import { BUCKET } from './place/bucket';
import { EXTERNAL } from './place/network';
import { offSiteSecret, PUBLISHER_SECRET } from './place/secrets';
import { CLUSTER, type Place, type Typed } from './place/place';
import { FEED, type Model } from './model/model';

/** The limit for every command and wait. It allows for an overloaded machine. */
export const TIMEOUT_MS = 240_000;
export const WAIT = ['--wait', String(TIMEOUT_MS / 1000)];
const POLL_MS = 200;

/** A user-visible deviation from the expected data or behavior. */
export class Difference extends Error {}

/** The parts of the spec that steps can change. */
export interface Wanted {
  readonly primary: string;
  readonly servers: readonly string[];
  readonly parameters: Readonly<Record<string, string | number>>;
  /** The numbers of the off-site encryption keys, newest first; absent without off-site copies. */
  readonly keys?: readonly number[];
  /** Whether the spec declares a subscription. */
  readonly isSubscribed?: boolean;
  /** The open file limit. Changing it replaces every container. */
  readonly openFiles?: number;
  /** The major version; 17 by default. */
  readonly version?: number;
  /** Further fields of single servers, by name. */
  readonly serverFields?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
  /** Further fields of the spec. */
  readonly more?: Readonly<Record<string, unknown>>;
}

/** The fields of a spec whose failovers may lose commits. */
export const ASYNCHRONOUS = { replication: { synchronous: false } } as const;

export const isAsynchronous = ({ more }: Wanted): boolean =>
  isDeepStrictEqual(more?.['replication'], ASYNCHRONOUS.replication);

export class Life {
  readonly place: Place;
  readonly #say: (text: string) => void;
  /** The drawn configuration of a life in a hunt, or null. */
  readonly layout: Layout | null;
  readonly reached = new Set<Situation>();
  model: Model;
  wanted: Wanted;
  /** The pairs of a request or fault and a running operation that have occurred. */
  readonly covered = new Set<string>();
  /** Those of the pairs in which the request failed for a reason of its own. */
  readonly refused = new Set<string>();

  constructor(
    place: Place,
    start: { model: Model; wanted: Wanted; layout?: Layout },
    say: (text: string) => void,
  ) {
    this.place = place;
    this.layout = start.layout ?? null;
    this.model = start.model;
    this.wanted = start.wanted;
    this.#say = say;
  }

  say(text: string): void {
    this.#say(text);
  }

  get primary(): string {
    const primary = this.place.status()?.primary;
    if (primary == null) throw new Difference('the cluster has no primary');
    return primary;
  }

  get standbys(): readonly string[] {
    return this.wanted.servers.filter((server) => server !== this.primary);
  }

  async statusText(): Promise<string> {
    return (await this.place.type('status', CLUSTER)).text;
  }

  /** `goal` completes "waiting for". */
  async until(goal: string, isReached: (status: ClusterStatus) => boolean): Promise<void> {
    if (await this.reaches(goal, isReached, TIMEOUT_MS)) return;
    throw new Difference(`timed out waiting for ${goal}:\n${await this.statusText()}`);
  }

  async reaches(
    goal: string,
    isReached: (status: ClusterStatus) => boolean,
    withinMs: number,
  ): Promise<boolean> {
    this.say(`waiting for ${goal}`);
    for (const endMs = performance.now() + withinMs; performance.now() < endMs;) {
      const status = this.place.status();
      if (status !== null && isReached(status)) return true;
      await pause(POLL_MS);
    }
    return false;
  }

  /** Runs a CLI command that may fail. */
  async attempt(...words: readonly string[]): Promise<Typed> {
    this.say(`pgswarm ${words.join(' ')}`);
    return await this.place.type(...words);
  }

  /** Runs a CLI command and throws if it fails. */
  async type(...words: readonly string[]): Promise<string> {
    return await this.#demand(words.join(' '), () => this.attempt(...words));
  }

  /**
   * Applies changes to the spec. By default, it declares the current primary, as the status advises
   * after a failover.
   */
  async apply(changes: Partial<Wanted>): Promise<void> {
    this.wanted = { ...this.wanted, ...changes, primary: changes.primary ?? this.primary };
    this.say(`pgswarm apply: ${JSON.stringify(changes)}`);
    const file = document(this.wanted);
    await this.#demand('apply', () => this.place.apply(file, ...WAIT));
  }

  async #demand(words: string, act: () => Promise<Typed>): Promise<string> {
    const { code, text } = await act();
    if (code === 0) return text;
    throw new Difference(`\`pgswarm ${words}\` failed:\n${text}`);
  }

  async sql(database: string, text: string): Promise<readonly Readonly<Record<string, unknown>>[]> {
    this.say(`${database}: ${text.length > 200 ? `${text.slice(0, 200)}…` : text}`);
    return await this.place.sessions.query(this.primary, database, text);
  }
}

export const DECLARED = {
  name: 'declared',
  database: 'postgres',
  publications: [FEED],
  from: {
    hosts: [`${EXTERNAL.host}:${EXTERNAL.publisherPort}`],
    database: 'postgres',
    user: 'postgres',
    passwordSecret: PUBLISHER_SECRET,
    tls: 'offered',
  },
};

export const archiveSpec = (keys: readonly number[] = []): { readonly archive?: unknown } =>
  keys.length === 0 ? {} : { archive: { remote: { secret: offSiteSecret(keys), s3: BUCKET } } };

export const document = ({
  primary,
  servers,
  parameters,
  keys,
  isSubscribed,
  openFiles,
  version = 17,
  serverFields = {},
  more,
}: Wanted): unknown => ({
  apiVersion: 'pgswarm.dev/v1',
  kind: 'PostgresCluster',
  metadata: { name: CLUSTER },
  spec: {
    postgres: { version, parameters },
    failover: { ttl: '8s' },
    network: { subnet: '10.0.200.0/24' },
    primary,
    servers: servers.map((name) => ({
      name,
      node: { hostname: name.replace('pg', 'n') },
      ...serverFields[name],
    })),
    ...archiveSpec(keys),
    ...(isSubscribed === true ? { subscriptions: [DECLARED] } : {}),
    ...(openFiles === undefined ? {} : { ulimits: { nofile: openFiles } }),
    ...more,
  },
});
