import { expect } from 'chai';
import { validateSubmittedDocument } from '../../../src/operator/validate-spec';
import { document } from '../../support/documents';
import { MemoryStore } from '../../support/memory-store';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { type StandbyReport, type PrimaryReport } from '../../../src/core/model/protocol';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { world } from '../../support/cli-ports';
import { running, withReport } from '../../support/world';
import { parseAllowlists } from '../../../src/core/reconcile/cluster-file/allowlists';

describe('a file from Git or the watched directory', () => {
  async function messagesFor(environment: readonly string[] | null): Promise<readonly string[]> {
    const info = { createdAt: '', layers: [], architecture: '', digests: [] };
    const { spec, findings } = await validateSubmittedDocument(
      document({ image: 'mine:1' }),
      'git',
      {
        store: new MemoryStore(),
        swarm: { observe: () => Promise.resolve(running().observation.swarm!) },
        images: { find: () => Promise.resolve(environment && { ...info, environment }) },
        allowed: parseAllowlists({ images: 'mine:1', sources: undefined }, []),
        operatorImage: 'pgswarm:dev',
        operator: { informedView: () => Promise.resolve(null) },
      },
    );
    return spec === null ? findings.map(({ message }) => message) : [];
  }

  it('is refused if its image has another major version', async () => {
    expect(await messagesFor(['PG_MAJOR=16'])).to.deep.equal([
      'the image contains PostgreSQL 16, but spec.postgres.version is 17',
    ]);
  });

  it('is accepted if its image matches or is unknown', async () => {
    expect(await messagesFor(['PG_MAJOR=17'])).to.deep.equal([]);
    expect(await messagesFor(null)).to.deep.equal([]);
  });
});

describe('a file from Git that restores the latest state of an archive', () => {
  const healthy = running();
  const postgresOf = (name: string): unknown => healthy.observation.reports[name]!.report.postgres;
  const [primary, standby] = [
    postgresOf('pg1') as PrimaryReport,
    postgresOf('pg2') as StandbyReport,
  ];

  async function messageFor(source: ClusterSnapshot | null, server = 'pg2'): Promise<string> {
    const file = document({
      servers: [{ name: 'pg1', node: { hostname: 'n1' }, port: 5442 }],
      network: { subnet: '10.0.209.0/24' },
      bootstrap: { restore: { from: 'orders', server, target: { latest: true } } },
    });
    const { spec, findings } = await validateSubmittedDocument(
      { ...file, metadata: { name: 'copy' } },
      'git',
      {
        operatorImage: 'pgswarm:dev',
        store: (await world(healthy)).store,
        swarm: { observe: () => Promise.resolve(healthy.observation.swarm!) },
        images: { find: () => Promise.resolve(null) },
        allowed: parseAllowlists({ images: undefined, sources: 'pgswarm.orders.*.archive' }, []),
        operator: {
          informedView: () => Promise.resolve(source && buildClusterView(source, source.state!)),
        },
      },
    );
    return spec === null ? findings.map(({ message }) => message).join() : 'accepted';
  }

  it('is refused if that server is down or lags while the primary is running', async () => {
    expect(await messageFor(healthy)).to.equal('accepted');
    expect(await messageFor(withReport(healthy, 'pg2', null))).to.include('is not streaming');
    const busy = withReport(healthy, 'pg1', { postgres: { ...primary, lsn: '9/0' } });
    expect(await messageFor(busy)).to.include('lags by more than');
    expect(await messageFor(busy, 'pg1')).to.equal('accepted');
  });

  it('is refused without a primary only if another server is known to have later WAL', async () => {
    const later = { ...standby, replayedLsn: '9/0', receivedLsn: '9/0' };
    const stranded = withReport(healthy, 'pg1', { postgres: later });
    expect(await messageFor(stranded)).to.include('pg1 has later WAL');
    const survivor = withReport(healthy, 'pg1', null);
    expect(await messageFor(survivor)).to.equal('accepted');
    expect(await messageFor(withReport(survivor, 'pg2', null))).to.equal('accepted');
  });

  it('is refused while the operator has not heard from the source', async () => {
    expect(await messageFor(null)).to.include('could not determine');
  });
});
