/** Tests the validation and behaviour of a cluster that is bootstrapped from another's archive. */
import { expect } from 'chai';
import { validateDocument } from '../../../src/adapters/files/documents';
import { findAssignment } from '../../../src/core/reconcile/assignment';
import { decide } from '../../../src/core/reconcile/decide';
import { buildDesiredSwarmObjects } from '../../../src/core/swarm/services/desired';
import { type BootstrapRestoreConfig } from '../../../src/core/model/types/restore';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { isActionSuperseded } from '../../../src/instance/next-action/action';
import { surroundings, spec as plainSpec } from '../../support/swarm-objects';
import { afterRecord, empty, settle, withSpec, withState, withSwarm } from '../../support/world';

const TARGET = { time: '2026-11-21T17:14:59Z' };
const ORDER: BootstrapRestoreConfig = {
  volume: 'pgswarm.shop.pg1.archive',
  target: {
    point: { kind: 'time', time: '2026-11-21T17:14:59Z' },
    isExclusive: false,
    timeline: 'latest',
    action: 'promote',
  },
  backup: null,
};
const SOURCE = {
  Type: 'volume',
  Source: 'pgswarm.shop.pg1.archive',
  Target: '/var/lib/pgswarm/source',
  ReadOnly: true,
};
const bootstrap = { restore: ORDER };

const documentWith = (restore: unknown): unknown => ({
  apiVersion: 'pgswarm.dev/v1',
  kind: 'PostgresCluster',
  metadata: { name: 'orders' },
  spec: {
    postgres: { version: 17 },
    network: { subnet: '10.0.200.0/24' },
    primary: 'pg1',
    servers: [{ name: 'pg1', node: { hostname: 'n1' } }],
    bootstrap: { restore },
  },
});

const mountsOf = (service: { readonly spec: unknown }): readonly unknown[] =>
  (service.spec as { TaskTemplate: { ContainerSpec: { Mounts: readonly unknown[] } } }).TaskTemplate
    .ContainerSpec.Mounts;

describe('spec.bootstrap.restore', () => {
  it('names an archive by cluster and server, or by its volume', () => {
    const byName = validateDocument(documentWith({ from: 'shop', server: 'pg1', target: TARGET }));
    expect(byName.findings.filter(({ path }) => path.includes('bootstrap'))).to.deep.equal([]);
    expect(byName.spec?.bootstrap).to.deep.equal(bootstrap);
    const { volume } = ORDER;
    const byVolume = validateDocument(
      documentWith({ volume, target: TARGET, backup: '20261121T020000Z' }),
    );
    const backup = '20261121T020000Z';
    expect(byVolume.spec?.bootstrap).to.deep.equal({ restore: { ...ORDER, backup } });
  });

  const wrong: readonly {
    readonly name: string;
    readonly restore: unknown;
    readonly path: string;
    readonly message: RegExp;
  }[] = [
    {
      name: 'no archive',
      restore: { target: TARGET },
      path: '',
      message: /the source archive is not fully specified/,
    },
    {
      name: 'a cluster without its server',
      restore: { from: 'shop', target: TARGET },
      path: '',
      message: /the source archive is not fully specified/,
    },
    {
      name: 'two archives',
      restore: { from: 'shop', server: 'pg1', volume: 'backup', target: TARGET },
      path: '',
      message: /`volume` cannot be combined with `from` or `server`/,
    },
    {
      name: 'itself',
      restore: { from: 'orders', server: 'pg9', target: TARGET },
      path: '.from',
      message: /from its own archive \("orders"\)/,
    },
    {
      name: 'its own volume',
      restore: { volume: 'pgswarm.orders.pg1.archive', target: TARGET },
      path: '.volume',
      message: /from its own archive/,
    },
    {
      name: 'no recovery target',
      restore: { from: 'shop', server: 'pg1', target: {} },
      path: '.target',
      message: /no recovery target is specified/,
    },
    {
      name: 'two recovery targets',
      restore: { from: 'shop', server: 'pg1', target: { ...TARGET, xid: 731 } },
      path: '.target',
      message: /2 recovery targets are specified: time, xid/,
    },
    {
      name: 'a timestamp without a time zone',
      restore: { from: 'shop', server: 'pg1', target: { time: '2026-11-21 17:14' } },
      path: '.target.time',
      message: /has no time zone/,
    },
    {
      name: 'an action, which is always promote',
      restore: { from: 'shop', server: 'pg1', target: { ...TARGET, action: 'pause' } },
      path: '.target.action',
      message: /unknown field "action"/,
    },
  ];
  for (const { name, restore, path, message } of wrong) {
    it(`is rejected with ${name}`, () => {
      const { spec, findings } = validateDocument(documentWith(restore));
      expect(spec).to.equal(null);
      expect(findings).to.have.lengthOf(1);
      expect(findings[0]!.path).to.equal(`spec.bootstrap.restore${path}`);
      expect(findings[0]!.message).to.match(message);
    });
  }
});

describe('a cluster with spec.bootstrap.restore', () => {
  it('mounts the source archive read-only on its first server', () => {
    const { services } = buildDesiredSwarmObjects(plainSpec({ bootstrap }), {
      ...surroundings,
      first: 'pg1',
    });
    expect(services.map((each) => mountsOf(each).includes(SOURCE))).to.deep.equal([false, false]);
    expect(mountsOf(services[0]!)).to.deep.include(SOURCE);
    expect(mountsOf(services[1]!)).to.not.deep.include(SOURCE);
  });

  it('restores its first server, and clones the others from it', () => {
    const begun = afterRecord(heard());
    expect(assignment(begun, 'pg1')).to.deep.include({ kind: 'initialise', restore: ORDER });
    expect(assignment(begun, 'pg2')).to.deep.include({ kind: 'wait' });
    const { situation } = settle(begun);
    expect(situation.state?.primary).to.equal('pg1');
    const messages = situation.state?.events.map(({ message }) => message).join('\n');
    expect(messages).to.match(
      /pg1 was restored from pgswarm\.shop\.pg1\.archive, to 2026-11-21T17:14:59Z, .* first backup, run: pgswarm backup orders/,
    );
  });

  it('restarts no server when the source archive is no longer needed', () => {
    const { situation } = settle(empty({ bootstrap }));
    const services = situation.observation.swarm?.services ?? [];
    expect(services.map(({ spec }) => mountsOf({ spec }).length)).to.deep.equal([4, 3]);
    for (const changes of [{}, { primary: 'pg2' }]) {
      const rules: string[] = [];
      settle(withSpec(situation, changes), (_, { rule }) => rules.push(rule));
      expect(rules).to.not.include('service-update');
    }
  });

  it('unmounts the source archive when bootstrap is removed', () => {
    const { situation } = settle(empty({ bootstrap }));
    const { bootstrap: _, ...spec } = situation.record.spec;
    const edited = { ...situation, record: { ...situation.record, spec } };
    const mountCounts = (from: typeof edited): unknown =>
      settle(from).situation.observation.swarm?.services.map((each) => mountsOf(each).length);
    expect(mountCounts(edited)).to.deep.equal([3, 3]);
  });

  it('unmounts a source archive that keeps the server from starting', () => {
    const { situation } = settle(
      empty({ bootstrap, servers: empty().record.spec.servers.slice(0, 1) }),
    );
    const { observation } = situation;
    const task = {
      id: 'next',
      service: observation.swarm!.services[0]!.name,
      nodeId: 'id-n1',
      state: 'rejected',
      desiredState: 'shutdown',
      error: 'invalid mount config for type "bind": bind source path does not exist: /mnt/old',
      createdAt: '2030-01-01T00:00:00Z',
    };
    const silent = { ...situation, observation: { ...observation, reports: {} } };
    expect(decide(withSwarm(silent, { tasks: [task] })).rule).to.equal('service-update');
  });

  it('unmounts the source archive at the next service update', () => {
    const { situation } = settle(empty({ bootstrap }));
    const { steps, rule } = decide(withState(situation, { image: 'pgswarm:newer' }));
    expect(rule).to.equal('service-update');
    const services = steps.flatMap((step) =>
      step.kind === 'update-service' ? [step.service] : [],
    );
    expect(services.flatMap(mountsOf)).to.not.deep.include(SOURCE);
  });

  it('accepts a different source volume before it has data', () => {
    const other = { restore: { ...ORDER, volume: 'another' } };
    expect(decide(withSpec(heard(), { bootstrap: other })).rule).to.equal('service-update');
  });

  it('keeps restoring on the same server if the declared primary changes', () => {
    const begun = withSpec(afterRecord(heard()), { primary: 'pg2' });
    const [pg1, pg2] = buildClusterView(begun, begun.state!).desired?.services.map(mountsOf) ?? [];
    expect(pg1).to.deep.include(SOURCE);
    expect(pg2).to.not.deep.include(SOURCE);
  });

  it('aborts the restore if the request changes', () => {
    const task = { kind: 'initialise', volumeId: 'v1', restore: ORDER } as const;
    expect(isActionSuperseded(task, structuredClone(task))).to.equal(false);
    const later = { ...ORDER, backup: 'b2' };
    expect(isActionSuperseded(task, { ...task, restore: later })).to.equal(true);
  });
});

/** Returns the situation in which every server has reported an empty volume. */
function heard(): ClusterSnapshot {
  const found: ClusterSnapshot[] = [];
  settle(empty({ bootstrap }), (situation, { rule }) => {
    if (rule === 'initialise') found.push(situation);
  });
  return found[0]!;
}

function assignment(situation: ClusterSnapshot, server: string): unknown {
  const { state } = situation;
  return state === null
    ? undefined
    : findAssignment(buildClusterView(situation, state), server)?.task;
}
