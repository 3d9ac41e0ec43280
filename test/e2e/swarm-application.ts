/** An application in the Swarm that knows only the URI from `pgswarm connect --secret`. */
import { productImage } from '../lab/images';
import { waitFor } from '../lab/shell';
import { applicationNetworkName } from '../../src/core/base/names';
import { type Deployment } from './deployment';

const NAME = 'visits';

/** Inserts rows while `/tmp/writing` exists, and lists the acknowledged ones. A request may take five seconds. */
const PROGRAM = `
  touch /tmp/acknowledged
  id=0
  while sleep 0.1; do
    [ -e /tmp/writing ] || { touch /tmp/idle; continue; }
    id=$((id + 1))
    timeout 5 psql "$(cat /run/secrets/${NAME})" -qc "insert into visits values ($id)" &&
      echo $id >> /tmp/acknowledged
  done`;

export class SwarmApplication {
  readonly #deployment: Deployment;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  async start(cluster: string, node: string): Promise<void> {
    await this.#deployment.sql(cluster, 'create table visits (id int primary key)');
    await this.#deployment.mustPgswarm('connect', cluster, '--secret', NAME);
    await this.#deployment.docker([
      ...['service', 'create', '--quiet', '--no-resolve-image', '--endpoint-mode=dnsrr', '--init'],
      ...[`--name=${NAME}`, `--secret=${NAME}`, `--network=${applicationNetworkName(cluster)}`],
      ...[`--constraint=node.hostname==${node}`, '--update-monitor=1s'],
      ...['--entrypoint=sh', productImage, '-c', PROGRAM],
    ]);
  }

  async remove(): Promise<void> {
    for (const kind of ['service', 'secret']) {
      const ids = await this.#deployment.docker([kind, 'ls', '-qf', `name=${NAME}`]);
      if (ids !== '') await this.#deployment.docker([kind, 'rm', NAME]);
    }
  }

  /** Writes before, during and after the step. Returns the IDs that were acknowledged meanwhile. */
  async whileWriting(step: () => Promise<unknown>): Promise<readonly string[]> {
    await this.#run(': > /tmp/acknowledged; touch /tmp/writing');
    await this.untilWritten();
    await step();
    await this.untilWritten();
    const stop = 'rm -f /tmp/writing /tmp/idle; until [ -e /tmp/idle ]; do sleep 0.1; done';
    return (await this.#run(`${stop}; cat /tmp/acknowledged`)).split('\n');
  }

  /** Waits for ten further rows. */
  async untilWritten(): Promise<void> {
    const count = async (): Promise<number> => Number(await this.#run('wc -l < /tmp/acknowledged'));
    const wanted = (await count()) + 10;
    await waitFor('the application to write', 120_000, async () =>
      (await count()) >= wanted ? true : undefined,
    );
  }

  #run(script: string): Promise<string> {
    return this.#deployment.inside(NAME, ['sh', '-c', script]);
  }
}
