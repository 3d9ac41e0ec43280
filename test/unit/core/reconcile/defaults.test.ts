import { expect } from 'chai';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import { document, server, withPostgres } from '../../../support/documents';
import { formatParameterValue } from '../../../../src/core/databases/parameter-values';

describe('defaults', () => {
  it('fill in all omitted fields', () => {
    expect(applySpecDefaults(document())).to.deep.equal({
      cluster: 'orders',
      image: null,
      postgres: {
        version: 17,
        parameters: {},
        hba: ['host all all all scram-sha-256'],
        database: 'app',
        owner: 'app',
      },
      network: { subnet: '10.0.200.0/24', publishPorts: false },
      primary: 'pg1',
      servers: [
        { name: 'pg1', node: { hostname: 'n1' }, port: 5432 },
        { name: 'pg2', node: { hostname: 'n2' }, port: 5432 },
      ],
      switchover: { lagBytesMax: 16_777_216, timeoutMs: 10_000 },
      replication: { synchronous: null },
      failover: {
        mode: 'automatic',
        ttlMs: 5000,
        lagBytesMax: 16_777_216,
        delayMs: 0,
        diskTimeoutMs: 15_000,
        priorities: {},
        failback: 'hold',
        failbackAfterMs: 300_000,
      },
      update: { primary: 'automatic' },
      tls: { mode: 'offered' },
      deletionPolicy: 'retain',
      archive: { compression: 'zstd', timeoutMs: 300_000 },
      endpoint: { port: 6432, readOnlyPort: null, pooling: 'none', clientsMax: 1000, networks: [] },
      backup: {
        retention: { keep: 2, maxAgeMs: 7 * 24 * 3_600_000 },
        schedules: [
          {
            name: 'nightly',
            schedule: '0 2 * * *',
            timeZone: 'UTC',
            method: 'base',
            incremental: false,
            server: null,
            suspend: false,
          },
        ],
      },
    });
  });

  it('mark only archive-fed servers and those with an apply delay as delayed', () => {
    const { servers } = applySpecDefaults(
      document({
        servers: [
          { ...server('pg1', 'n1'), replication: 'streaming', hotStandby: true, applyDelay: '0s' },
          { ...server('pg2', 'n2'), applyDelay: '1h' },
          { ...server('pg3', 'n3'), replication: 'archive', hotStandby: false },
        ],
      }),
    );
    expect(servers.map(({ delayed }) => delayed)).to.deep.equal([
      undefined,
      { replication: 'streaming', hotStandby: true, applyDelayMs: 3_600_000 },
      { replication: 'archive', hotStandby: false, applyDelayMs: 0 },
    ]);
  });

  it('preserve explicit values in partially specified sections', () => {
    const spec = applySpecDefaults(
      document({
        image: 'mine:17',
        postgres: { version: 17, database: 'ledger', hba: [] },
        switchover: { timeout: '2m' },
        failover: { mode: 'manual', maxLag: '0B', priorities: { pg2: 0, pg1: 7 } },
        replication: { synchronous: { number: 1 } },
      }),
    );
    expect(spec.image).to.equal('mine:17');
    expect(spec.postgres).to.deep.include({ database: 'ledger', owner: 'app', hba: [] });
    expect(spec.switchover).to.deep.equal({ lagBytesMax: 16_777_216, timeoutMs: 120_000 });
    expect(spec.failover).to.deep.include({ mode: 'manual', ttlMs: 5000, lagBytesMax: 0 });
    expect(Object.entries(spec.failover.priorities)).to.deep.equal([
      ['pg1', 7],
      ['pg2', 0],
    ]);
    expect(spec.replication.synchronous).to.deep.equal({
      mode: 'any',
      number: 1,
      durability: 'preferred',
    });
  });

  it('fill in omitted schedule fields', () => {
    const { backup } = applySpecDefaults(
      document({
        backup: {
          retention: { maxAge: '14d' },
          schedules: [
            { name: 'nightly', schedule: '@daily' },
            { name: 'dump', schedule: '@weekly', method: 'dump', server: 'pg2', suspend: true },
          ],
        },
      }),
    );
    expect(backup.retention).to.deep.equal({ keep: null, maxAgeMs: 14 * 86_400_000 });
    const [nightly, dump] = backup.schedules;
    expect(nightly).to.deep.equal({
      name: 'nightly',
      schedule: '@daily',
      timeZone: 'UTC',
      method: 'base',
      incremental: false,
      server: null,
      suspend: false,
    });
    expect(dump).to.deep.include({ method: 'dump', server: 'pg2', suspend: true });
  });

  it('include only the declared container settings', () => {
    const spec = applySpecDefaults(
      document({
        resources: { limits: { memory: '1GB' } },
        ulimits: { nofile: 1024 },
        logging: {},
      }),
    );
    expect(spec.resources).to.deep.equal({
      limits: { cpus: 0, memoryBytes: 1024 ** 3 },
      reservations: { cpus: 0, memoryBytes: 0 },
    });
    expect(spec.ulimits).to.deep.equal({ nofile: 1024 });
    expect(spec.logging).to.deep.equal({
      driver: 'json-file',
      options: { 'max-size': '20m', 'max-file': '5' },
    });
    const { logging } = applySpecDefaults(document({ logging: { driver: 'local' } }));
    expect(logging).to.deep.equal({ driver: 'local', options: {} });
  });

  it('sort the servers, whatever their order in the file', () => {
    const servers = [server('pg10', 'n3', 5440), server('pg2', 'n2'), server('pg1', 'n1')];
    const spec = applySpecDefaults(document({ servers }));
    expect(spec.servers.map(({ name, port }) => [name, port])).to.deep.equal([
      ['pg1', 5432],
      ['pg10', 5440],
      ['pg2', 5432],
    ]);
  });

  it('preserve the node selector', () => {
    const servers = [
      { name: 'pg1', node: { labels: { rack: 'b', disk: 'fast' } } },
      { name: 'pg2', node: { id: '24ifsmvkjbyhk0a7xjf2q3v5d' } },
    ];
    const spec = applySpecDefaults(document({ servers }));
    expect(spec.servers.map(({ node }) => JSON.stringify(node))).to.deep.equal([
      '{"labels":{"disk":"fast","rack":"b"}}',
      '{"id":"24ifsmvkjbyhk0a7xjf2q3v5d"}',
    ]);
  });

  for (const [value, text] of [
    [true, 'on'],
    [false, 'off'],
    [200, '200'],
    [0.9, '0.9'],
    ['256MB', '256MB'],
  ] as const) {
    it(`write the parameter ${JSON.stringify(value)} as ${text}`, () =>
      expect(formatParameterValue(value)).to.equal(text));
  }

  it('sort parameters by name', () => {
    const spec = applySpecDefaults(withPostgres({ parameters: { work_mem: '4MB', jit: false } }));
    expect(Object.entries(spec.postgres.parameters)).to.deep.equal([
      ['jit', 'off'],
      ['work_mem', '4MB'],
    ]);
  });

  it('do not change the document', () => {
    const given = document({ servers: [server('pg2', 'n2'), server('pg1', 'n1')] });
    const before = structuredClone(given);
    applySpecDefaults(given);
    expect(given).to.deep.equal(before);
  });
});
