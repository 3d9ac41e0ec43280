/** Runs a failover and a restore drill on an older and a newer PostgreSQL version. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { buildVersionImage } from '../lab/version-images';
import { whileClientsWrite } from './clients-writing';
import { Deployment, ROOT } from './deployment';

const CLUSTER = 'orders';
const PAIR = readFileSync(join(ROOT, 'examples/pair.yaml'), 'utf8');

describe('other PostgreSQL versions on a real Swarm', function () {
  this.timeout(900_000);
  let deployment: Deployment;

  before(async () => {
    deployment = await Deployment.open();
  });

  afterEach(async function () {
    if (this.currentTest?.isFailed() === true) await deployment.keepLogs(CLUSTER, 'versions');
    await deployment.lab.repair();
    await deployment.clear();
  });

  for (const version of [15, 18]) {
    it(`PostgreSQL ${version} loses no write when the primary's node dies`, async () => {
      const image = await buildVersionImage(deployment.lab.hostDocker, version);
      await deployment.lab.load(image);
      const more = `  image: ${image}\n  endpoint: { pooling: transaction, nodes: [n3] }\n`;
      const text = PAIR.replace('version: 17', `version: ${version}`) + more;
      await deployment.mustPgswarm(
        'apply',
        '-f',
        deployment.directFile('p.yaml', text),
        '--wait=300',
      );
      expect(await deployment.sql(CLUSTER, 'show server_version')).to.match(
        RegExp(`^${version}\\.`),
      );
      const uri = (await deployment.mustPgswarm('connect', CLUSTER, '--with-password')).trim();
      await whileClientsWrite(
        deployment,
        { cluster: CLUSTER, uri, table: 't', count: 2 },
        async () => {
          await deployment.untilGuaranteed(CLUSTER, 'pg2');
          await deployment.lab.kill('n1');
          await deployment.until(CLUSTER, 'a failover', ({ primary }) => primary === 'pg2');
          await deployment.lab.start('n1');
        },
      );
      await deployment.mustPgswarm('backup', CLUSTER);
      await deployment.mustPgswarm('drill', CLUSTER);
    });
  }
});
