/** Only the addresses of pooling endpoints are exempt from `postgres.hba`. */
import { expect } from 'chai';
import { useFakeTimers } from 'sinon';
import { createLogger } from 'winston';
import { type ServerRoutingReport } from '../../../src/core/swarm/endpoint/route';
import { buildEndpointSettings } from '../../../src/core/swarm/endpoint/settings';
import { judgeLogin } from '../../../src/core/databases/access/hba-admission';
import { renderHba, withPoolerAddresses } from '../../../src/core/databases/access/hba-file';
import { EndpointCoordinator } from '../../../src/instance/endpoint-coordinator';
import { PoolerAdmission } from '../../../src/instance/pooler-admission';
import { settingsWith } from '../../integration/support/assignments';
import { spec } from '../../support/world';

describe('the admission of pooling endpoints', () => {
  const hba = ['host all all 192.0.2.0/24 scram-sha-256'];
  const declared = {
    pooling: 'session',
    port: 6432,
    readOnlyPort: null,
    clientsMax: 9,
    networks: [],
  } as const;
  const endpoint = buildEndpointSettings(spec({ postgres: { ...spec().postgres, hba } }), declared);
  const status = { kind: 'rw', node: 'n1', servers: [] } as const;
  const log = createLogger({ silent: true });
  let coordinator: EndpointCoordinator;
  let serves: ServerRoutingReport['serves'];
  let file: string;
  let error: Error | null;

  beforeEach(() => {
    [serves, error] = ['writes', null];
    file = renderHba(settingsWith({ hba, endpoint, subnet: '10.0.200.0/24' }));
    let addresses: readonly string[] = [];
    coordinator = new EndpointCoordinator(Buffer.from('key'), log);
    coordinator.setReportSource(() => ({
      ...{ server: 'pg1', servers: ['pg1'], term: 1, serves, isEnding: false },
      ...{ address: '10.0.200.2', port: 5432, database: 'app', settings: endpoint },
    }));
    const load = async (): Promise<void> => {
      await (error === null ? Promise.resolve() : Promise.reject(error));
      file = withPoolerAddresses(file, addresses);
    };
    coordinator.setAdmission(
      new PoolerAdmission({ remember: (all) => (addresses = all), load, log }),
    );
  });

  async function poll(address?: string, known: string | null = null) {
    const peer = address === undefined ? {} : { peer: { id: 1, address, port: 5432 } };
    const request = { endpoint: 'one', known, isHeld: false, status: { ...status, ...peer } };
    return await coordinator.answer(request, new AbortController().signal);
  }

  const isAdmitted = (address: string): boolean =>
    judgeLogin(
      file.split('\n').filter((line) => !line.includes('+pgswarm')),
      { role: 'app', database: 'app', address, isEncrypted: true },
    ) === 'admitted';

  it('offers the server only after it admits the endpoint, and admits no neighbor', async () => {
    const first = await poll();
    expect([first.report.serves, isAdmitted('10.0.200.7')]).to.deep.equal(['nothing', false]);
    const { report } = await poll('10.0.200.7', first.digest);
    expect([report.serves, isAdmitted('10.0.200.7')]).to.deep.equal(['writes', true]);
    expect(isAdmitted('10.0.200.8')).to.equal(false);
  });

  it('writes the address once the server runs, and again after a failure', async () => {
    serves = 'nothing';
    await poll('10.0.200.7');
    [serves, error] = ['reads', new Error('no space left on device')];
    await poll('10.0.200.7');
    expect(isAdmitted('10.0.200.7')).to.equal(false);
    error = null;
    await poll('10.0.200.7');
    expect(isAdmitted('10.0.200.7')).to.equal(true);
  });

  it('ends when the last endpoint stops polling', async () => {
    const clock = useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
    try {
      await poll('10.0.200.7');
      await clock.tickAsync(20_000);
      expect(isAdmitted('10.0.200.7')).to.equal(false);
    } finally {
      clock.restore();
    }
  });
});
