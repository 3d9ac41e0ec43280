/** The cluster of the endurance test, and the checks that follow each round. */
import { randomBytes } from 'node:crypto';
import { dump, load } from 'js-yaml';
import { offSiteSecretName } from '../../src/core/reporting/init/cluster-file';
import { serviceName } from '../../src/core/base/names';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { type Deployment } from '../e2e/deployment';
import { waitFor } from '../lab/shell';
import { isSettled } from '../matrix/cluster';
import { BUCKET, BUCKET_KEYS } from '../support/bucket';
import { CREATE_LEDGER, findDifferences, READ_LEDGER } from './ledger';
import { type Contents, type Ledger, type Transfer } from './ledger';

const RECOVERY_TIMEOUT_MS = 360_000;

export interface BankSpec {
  primary: string;
  readonly postgres: { readonly parameters: Record<string, string | number> };
  readonly resources: { readonly limits: { memory: string } };
  readonly endpoint: { pooling: string };
  readonly archive: object;
  readonly servers: { readonly name: string; readonly node: object; readonly port: number }[];
}

/** By default, a failover is not followed by a failback, so any server may be the primary. */
const isHealthy = (status: ClusterStatus): boolean =>
  isSettled(status) &&
  status.conditions.every(
    ({ type, status, reason }) =>
      type === 'PrimaryAsDeclared' || (status === 'True' && reason !== 'AwaitingEvidence'),
  );

export class Bank {
  readonly deployment: Deployment;
  readonly name: string;
  readonly spec: BankSpec;

  private constructor(deployment: Deployment, name: string, spec: BankSpec) {
    this.deployment = deployment;
    this.name = name;
    this.spec = spec;
  }

  static async create(deployment: Deployment, storePort: number): Promise<Bank> {
    // The volumes of a removed server outlast its cluster, so each run needs its own name.
    const name = `bank-${Date.now().toString(36)}`;
    const key = randomBytes(32).toString('base64');
    await deployment.secret(offSiteSecretName(name), `${BUCKET_KEYS}encryption-key = ${key}\n`);
    const store = `s3://${BUCKET}?endpoint=http://${deployment.addressForNodes()}:${storePort}`;
    const text = await deployment.mustPgswarm('init', name, '--publish', '--off-site', store);
    // The clients run outside the Swarm, and have no CA certificate.
    const spec = { ...(load(text) as { readonly spec: BankSpec }).spec, tls: { mode: 'offered' } };
    const bank = new Bank(deployment, name, spec);
    await deployment.mustPgswarm('apply', '-f', bank.writeFile(), '--wait');
    await deployment.sql(name, CREATE_LEDGER);
    return bank;
  }

  writeFile(name = this.name, spec: object = this.spec): string {
    const file = {
      apiVersion: 'pgswarm.dev/v1',
      kind: 'PostgresCluster',
      metadata: { name },
      spec,
    };
    return this.deployment.file(`${name}.yaml`, dump(file, { noRefs: true }));
  }

  /** Waits until the status is healthy, and every endpoint has passed a commit since it became so. */
  async untilHealthy(ledger: Ledger): Promise<ClusterStatus> {
    let sinceMs = Infinity;
    const isReached = (status: ClusterStatus): boolean => {
      const isGood = isHealthy(status) && status.servers.length === this.spec.servers.length;
      sinceMs = isGood ? Math.min(sinceMs, performance.now()) : Infinity;
      // A report from before the fault remains valid for a few seconds.
      return ledger.hasWrittenSince(sinceMs + 3000);
    };
    return await this.deployment.until(this.name, 'health', isReached, RECOVERY_TIMEOUT_MS);
  }

  /** Compares every server with the transfers that have been acknowledged so far. */
  async compareServers(ledger: Ledger): Promise<void> {
    const acknowledged = [...ledger.acknowledged];
    const sinceMs = performance.now();
    await waitFor('another transfer', RECOVERY_TIMEOUT_MS, () =>
      Promise.resolve(ledger.hasWrittenSince(sinceMs + 500) || undefined),
    );
    // A standby that has a later transfer has replayed the earlier ones.
    const [later] = ledger.acknowledged.at(-1)!;
    const sql = `${READ_LEDGER} where exists (select from transfers where id >= ${later})`;
    for (const { name } of this.spec.servers) {
      const text = await waitFor(`${name} to replay transfer ${later}`, RECOVERY_TIMEOUT_MS, () =>
        this.#query(this.name, name, sql).then((rows) => (rows === '' ? undefined : rows)),
      );
      assertComplete(name, acknowledged, text);
    }
  }

  /** Restores a new cluster from the store as soon as the status claims the transfers so far. */
  async compareOffSite(ledger: Ledger, round: number): Promise<void> {
    const { deployment } = this;
    const acknowledged = [...ledger.acknowledged];
    const now = new Date().toISOString();
    const isCopied = ({ offSite }: ClusterStatus) => (offSite?.restorableUntil ?? '') >= now;
    await deployment.until(this.name, `an off-site copy of ${now}`, isCopied, RECOVERY_TIMEOUT_MS);
    const copy = `${this.name}-${round}`;
    const file = this.writeFile(copy, {
      postgres: this.spec.postgres,
      archive: this.spec.archive,
      primary: 'pg1',
      servers: [{ ...this.spec.servers[0], port: 5460 }],
      bootstrap: { restore: { remote: true, from: this.name, target: { latest: true } } },
    });
    await deployment.mustPgswarm('apply', '-f', file, '--wait');
    assertComplete('the off-site copy', acknowledged, await this.#query(copy, 'pg1', READ_LEDGER));
    await deployment.mustPgswarm('delete', copy, '--volumes', '--yes');
  }

  #query(cluster: string, server: string, sql: string): Promise<string> {
    const psql = ['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-d', 'app', '-qAt', '-c', sql];
    return this.deployment.inside(serviceName(cluster, server), psql);
  }
}

function assertComplete(where: string, acknowledged: readonly Transfer[], text: string): void {
  const found = findDifferences(acknowledged, JSON.parse(text) as Contents);
  if (found.length === 0) return;
  throw new Error(`${where} has ${found.length} differences: ${found.slice(0, 10).join('; ')}`);
}
