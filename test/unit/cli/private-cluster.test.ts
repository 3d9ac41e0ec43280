import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import { checkPublishedPorts } from '../../../src/core/reporting/doctor/published-ports';
import { readPlacement } from '../../../src/core/swarm/servers/placement';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { workloadsWith } from '../../support/workloads';
import { running, settle, spec, withSpec } from '../../support/world';

const endpoint = {
  port: 6432,
  readOnlyPort: null,
  pooling: 'session',
  clientsMax: 10,
  networks: [],
} as const;
const network = { ...spec().network, publishPorts: false } as const;
const portsIn = ({ observation }: ClusterSnapshot) =>
  observation.swarm!.services.flatMap((service) => readPlacement(service).port ?? []).toSorted();

describe('a private cluster', () => {
  it('publishes no port, and changes in both directions by an edit', () => {
    const created = running({ endpoint, network });
    const opened = settle(withSpec(created, { network: spec().network })).situation;
    const closed = settle(withSpec(opened, { network })).situation;
    expect([created, opened, closed].map(portsIn)).to.deep.equal([
      [],
      [5432, 5432, 6432, 6432],
      [],
    ]);
  });

  for (const [flags, expected] of [
    ['', 'postgresql://app@orders:5432/app'],
    ['--direct', 'pgswarm-orders-pg1:5432,pgswarm-orders-pg2:5432'],
    ['--secret s --format jdbc', '"jdbc:postgresql://orders:5432/app?user=app&password=p%2Fw"'],
    ['--secret s --format password', '"p/w"'],
  ] as const) {
    it(`gives overlay settings to connect ${flags}`, async () => {
      const credentials = () => Promise.resolve({ owner: 'app', database: 'app', password: 'p/w' });
      const [output, secrets] = [recordingOutput(), new Map<string, string>()];
      const made = { ...(await world(running({ endpoint, network }))), credentials, secrets };
      await runCli(`connect orders ${flags}`.trim().split(' '), portsOf(made, output));
      expect(secrets.has('s') ? `"${secrets.get('s')}"` : output.text()).to.include(expected);
    });
  }
});

describe('the check of published ports', () => {
  for (const [hba, severity] of [
    [['host all all all scram-sha-256'], 'warning'],
    [['hostnossl all all all reject', 'hostssl app app 0.0.0.0 0.0.0.0 scram-sha-256'], 'warning'],
    [['host all all 10.0.0.0/8 scram-sha-256', 'host all all all reject'], 'note'],
  ] as const) {
    it(`gives a ${severity} for ${hba.join('; ')}`, async () => {
      const [service] = (await workloadsWith('n1', {})).services;
      const services = [6432, 5432].map((port) => ({
        ...service!,
        cluster: 'orders',
        ports: [{ port, mode: 'host' }],
      }));
      const clusters = [spec({ postgres: { ...spec().postgres, hba } })];
      const [finding] = checkPublishedPorts({ services, clusters });
      expect(finding).to.include({ severity });
      expect(finding?.what).to.include('ports 5432 and 6432');
    });
  }
});
