/** A cluster on shared storage, with one client pinned to each server. */
import { type Deployment } from '../../e2e/deployment';
import { SHARED } from '../../e2e/shared-disk';
import { parseLibpqUri } from '../../support/libpq-uri';
import { raceForSession } from '../../support/race';
import { Writer } from '../../support/writer';
import { type Attempt } from '../../support/writes';

const SERVERS = ['pg1', 'pg2', 'pg3'];
const FIRST_PORT = 5460;
const FIRST_CANDIDATE_SUBNET = 230;
/** The clients are throttled so that they do not starve the servers of CPU. */
const PACE = { intervalMs: 50, retryMs: 100 };
const UNTIL_STOPPED_MS = 2 ** 31 - 1;
const ANSWER_MS = 30_000;

export const nodeOf = (server: string): string => server.replace('pg', 'n');

export class SharedCluster {
  readonly name: string;
  readonly #deployment: Deployment;
  readonly #number: number;
  #uri = '';
  #writers: readonly Writer[] = [];

  constructor(deployment: Deployment, number: number) {
    this.#deployment = deployment;
    this.#number = number;
    this.name = `disk${number}`;
  }

  async create(): Promise<void> {
    const port = FIRST_PORT + this.#number;
    const servers = SERVERS.map(
      (name) => `    - { name: ${name}, node: { hostname: ${nodeOf(name)} }, port: ${port} }`,
    );
    const text = `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${this.name} }
spec:
  postgres: { version: 17, parameters: { shared_buffers: 32MB } }
  network: { subnet: 10.0.${FIRST_CANDIDATE_SUBNET + this.#number}.0/24 }
  sharedStorage: { path: ${SHARED} }
  primary: pg1
  servers:
${servers.join('\n')}
`;
    const file = this.#deployment.directFile(`${this.name}.yaml`, text);
    await this.#deployment.mustPgswarm('apply', '-f', file, '--wait=300');
    this.#uri = (
      await this.#deployment.mustPgswarm('connect', this.name, '--with-password')
    ).trim();
    const { hosts } = parseLibpqUri(this.#uri);
    this.#writers = hosts.map(({ host, port: at }) => {
      const uri = this.#uri.replace(/@[^/]*\//, `@${host}:${at}/`);
      return new Writer(uri, PACE);
    });
    // Do not wait, because a client cannot write until its server becomes primary.
    for (const writer of this.#writers) void writer.start(UNTIL_STOPPED_MS).catch(() => undefined);
  }

  async stopWriters(): Promise<void> {
    await Promise.all(this.#writers.map(async (writer) => await writer.stop()));
  }

  async remove(): Promise<void> {
    await this.#deployment.mustPgswarm('delete', this.name, '--volumes', '--yes');
  }

  /**
   * Returns the primary once all other servers are ready to take over. An earlier fault would be a
   * double failure, in which the operator cannot rule out that the old primary is still running.
   */
  async ready(): Promise<string> {
    const { primary } = await this.#deployment.until(
      this.name,
      'a primary, and the other servers ready to take over',
      ({ primary: name, servers }) =>
        servers.every(({ name: each, state }) =>
          each === name ? state === 'running' : state === 'ready to take over',
        ),
      300_000,
    );
    return primary ?? '';
  }

  async promote(server: string): Promise<void> {
    await this.#deployment.mustPgswarm('promote', this.name, server, '--yes');
  }

  async killPrimary(primary: string): Promise<void> {
    const service = `pgswarm-${this.name}-${primary}`;
    for (const { node, id } of await this.#deployment.containers(service)) {
      await this.#deployment.lab.exec(node, ['docker', 'kill', id]);
    }
  }

  /** The acknowledged writes of all servers, in order of acknowledgement. */
  get acknowledged(): readonly Attempt[] {
    return this.#writers
      .flatMap(({ attempts }) => attempts)
      .filter(({ outcome }) => outcome === 'acknowledged')
      .toSorted((a, b) => a.endedAtMs - b.endedAtMs);
  }

  /** Returns the latest timeline that acknowledged a write sent since `ms`, or null. */
  timelineSince(ms: number): number | null {
    const timelines = this.#writers.map(({ attempts }) => {
      const last = attempts.findLast(({ outcome }) => outcome === 'acknowledged');
      return last === undefined || last.sentAtMs < ms ? null : last.timeline;
    });
    return timelines.reduce((a, b) => (b === null || (a !== null && a > b) ? a : b), null);
  }

  /** Acknowledged rows that the primary does not have. */
  async missing(): Promise<number> {
    const signal = AbortSignal.timeout(ANSWER_MS);
    const options = { ...PACE, connectTimeoutMs: 5000, answerTimeoutMs: ANSWER_MS, signal };
    const session = await raceForSession(parseLibpqUri(this.#uri), options);
    try {
      let count = 0;
      for (const writer of this.#writers) count += (await writer.missing(session.client)).length;
      return count;
    } finally {
      session.close();
    }
  }
}
