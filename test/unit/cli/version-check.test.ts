import { expect } from 'chai';
import { assertUpgradeSupported } from '../../../src/cli/operator/version-check';
import { errorMessage, OperatingError } from '../../../src/core/base/errors';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { running, withReport, withSwarm } from '../../support/world';

const pair = running({
  endpoint: { port: 6432, readOnlyPort: null, pooling: 'session', clientsMax: 100, networks: [] },
});
const silent = withReport(pair, 'pg2', null);

function withOldImage(situation: ClusterSnapshot, name: string): ClusterSnapshot {
  const spec = { TaskTemplate: { ContainerSpec: { Image: 'pgswarm:earlier' } } };
  const { services } = situation.observation.swarm!;
  return withSwarm(situation, {
    services: services.map((each) => (each.name === name ? { ...each, spec } : each)),
  });
}

interface Options {
  readonly image?: string;
  readonly skip?: boolean;
  readonly leader?: () => Promise<string | null>;
}

async function check(situation: ClusterSnapshot, options: Options = {}): Promise<string> {
  const { image = 'pgswarm:0.6.0-pg17', skip, leader = () => Promise.resolve('0.5.0') } = options;
  const ports = portsOf(await world(situation), recordingOutput());
  ports.connect().operator.version = leader;
  return await assertUpgradeSupported(ports, image, skip).then(() => 'accepted', errorMessage);
}

describe('an upgrade of the operators', () => {
  it('is accepted if every server runs 0.5.0', async () => {
    expect(await check(withReport(pair, 'pg2', { protocol: 19 }))).to.equal('accepted');
  });

  for (const protocol of [18, undefined as never]) {
    const old = withReport(pair, 'pg2', { protocol });

    it(`is refused for a server with protocol ${protocol}, unless it installs 0.5.0`, async () => {
      expect(await check(old, { skip: true })).to.include(
        'are older than 0.5.0: pgswarm-orders-pg2. First upgrade the operators to 0.5.0',
      );
      expect(await check(old, { image: 'pgswarm:dev' })).to.include('are older than 0.5.0');
      expect(await check(old, { image: 'pgswarm:0.5.0-pg17' })).to.equal('accepted');
    });
  }

  it('is refused for operators older than 0.5.0', async () => {
    for (const version of ['0.4.0', null]) {
      const leader = () => Promise.resolve(version);
      expect(await check(pair, { leader, skip: true })).to.include('0.5.0: the operators.');
    }
  });

  it('accepts a silent server that has the image of a supported one', async () => {
    expect(await check(silent)).to.equal('accepted');
  });

  for (const service of ['pgswarm-orders-pg2', 'pgswarm-orders-pg1_rw']) {
    it(`needs a flag if the version of ${service} is unknown`, async () => {
      const unknown = withOldImage(silent, service);
      expect(await check(unknown))
        .to.include(`may be older than 0.5.0: ${service}.`)
        .and.include('--skip-version-check');
      expect(await check(unknown, { skip: true })).to.equal('accepted');
    });
  }

  it('needs a flag if no operator answers', async () => {
    const leader = () => Promise.reject(new OperatingError('transient', 'NoLeader', 'No leader.'));
    expect(await check(pair, { leader })).to.include('the operators and all servers');
    expect(await check(pair, { leader, skip: true })).to.equal('accepted');
  });

  it('never installs a version before 0.5.0', async () => {
    expect(await check(pair, { image: 'pgswarm:0.4.0-pg17' })).to.include('Cannot downgrade');
  });
});
