/** The ports and TLS mode that a file implies, and the defaults that existing clusters keep. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { load } from 'js-yaml';
import { validateDocument } from '../../../../src/adapters/files/documents';
import { runCli } from '../../../../src/cli/main';
import { checkFormerDefaults } from '../../../../src/core/reporting/doctor/former-defaults';
import { specRecordName } from '../../../../src/core/base/names';
import { buildRecoveryClusterFile } from '../../../../src/core/availability/recovery-files/contents';
import { identityRecordName } from '../../../../src/core/availability/recovery-files/identity';
import { parseAllowlists } from '../../../../src/core/reconcile/cluster-file/allowlists';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import {
  listCurrentDefaultLines,
  listFormerDefaults,
  readClusterFile,
} from '../../../../src/core/model/spec/former-defaults';
import { type Spec, type SpecRecord } from '../../../../src/core/model/spec/spec';
import { validateSubmittedDocument } from '../../../../src/operator/validate-spec';
import { portsOf, recordingOutput, running, world, type World } from '../../../support/cli-ports';
import { document, server, withDirectAccess } from '../../../support/documents';
import { withState } from '../../../support/world';
import { IDENTITY_DEFAULTS } from '../../../../src/core/model/state';

type File = NonNullable<Parameters<typeof document>[0]>;

const NOW = '2026-01-01T00:00:00.000Z';
const SUBNET = '10.0.200.0/24';
const WITH_PORTS = [server('pg1', 'n1', 5440), server('pg2', 'n2', 5440)];
const specOf = (changes: File = {}): Spec => applySpecDefaults(document(changes));

let directory: string;
const useDirectory = (): void => {
  before(() => (directory = mkdtempSync(join(tmpdir(), 'pgswarm-defaults-'))));
  after(() => rmSync(directory, { recursive: true }));
};

async function pgswarm(swarm: World, line: string, changes?: File): Promise<string> {
  const path = join(directory, 'orders.yaml');
  writeFileSync(path, JSON.stringify(document(changes)));
  const output = recordingOutput();
  const code = await runCli(line.replace('FILE', path).split(' '), portsOf(swarm, output));
  expect(code, output.text()).to.equal(0);
  return output.text();
}

describe('the ports of a new cluster', () => {
  useDirectory();
  const rows: readonly (readonly [string, File, readonly number[], string])[] = [
    ['a minimal file', {}, [], 'orders:5432/app\n'],
    ['a port for the endpoint', { endpoint: { port: 7000 } }, [7000], '192.0.2.1:7000/app?'],
    ['a read-only port', { endpoint: { readOnlyPort: 7001 } }, [6432, 7001], '192.0.2.1:6432/app?'],
    ['ports for the servers', { servers: WITH_PORTS }, [5440], '192.0.2.1:5440,192.0.2.2:5440/'],
    ['both', { servers: WITH_PORTS, endpoint: { port: 7000 } }, [5440, 7000], '192.0.2.1:7000/'],
    ['publishPorts: true', { network: { publishPorts: true } }, [5432, 6432], '192.0.2.1:6432/'],
    [
      'publishPorts: false',
      { network: { publishPorts: false }, servers: WITH_PORTS },
      [],
      'orders:',
    ],
    [
      'endpoint: false',
      { endpoint: false },
      [],
      'pgswarm-orders-pg1:5432,pgswarm-orders-pg2:5432/',
    ],
  ];
  for (const [name, changes, ports, address] of rows) {
    it(`are [${ports.join()}] for ${name}`, async () => {
      const situation = running(specOf(changes));
      const published = situation.observation.swarm!.services.flatMap(({ spec }) =>
        [...JSON.stringify(spec).matchAll(/"PublishedPort":(\d+)/g)].map(([, port]) =>
          Number(port),
        ),
      );
      expect(published).to.include.members(ports);
      expect(ports).to.include.members(published);
      const text = await pgswarm(await world(situation), 'connect orders');
      expect(text).to.include(`postgresql://app@${address}`);
      expect(text.includes('sslmode=require')).to.equal(ports.length > 0);
      expect(text.includes('For clients outside the Swarm, set')).to.equal(ports.length === 0);
    });
  }

  it('do not require TLS if the file says so', () => {
    expect(specOf({ servers: WITH_PORTS, tls: { mode: 'offered' } }).tls).to.deep.equal({
      mode: 'offered',
    });
    expect(specOf({ servers: WITH_PORTS, tls: { names: ['db'] } }).tls.mode).to.equal('required');
  });

  it('conflict only if both are published', () => {
    const errorsBeside = (other: File, own: File): readonly string[] =>
      validateDocument(document(own), [
        { ...specOf(other), cluster: 'ledger', subnet: '10.0.201.0/24' },
      ]).findings.map(({ path }) => path);
    const endpoint = { endpoint: { port: 6432 } };
    expect(errorsBeside({}, {})).to.deep.equal([]);
    expect(errorsBeside(endpoint, { servers: WITH_PORTS })).to.deep.equal([]);
    expect(errorsBeside({ servers: WITH_PORTS }, endpoint)).to.deep.equal([]);
    expect(errorsBeside(endpoint, endpoint)).to.deep.equal(['spec.endpoint.port']);
  });

  it('are published, with TLS, by the setting that connect suggests', async () => {
    const swarm = await world(running(specOf()));
    expect(await pgswarm(swarm, 'connect orders')).to.include('set endpoint.port to 6432');
    const text = await pgswarm(swarm, 'apply -f FILE', { endpoint: { port: 6432 } });
    expect(text).to.match(/spec\.tls\.mode +offered → required/);
    expect(text).to.include("the endpoint's port 6432 will be published");
  });
});

describe('an edit after a failover', () => {
  useDirectory();

  it('is planned to take effect, although the primary differs from the file', async () => {
    const override = {
      number: 1,
      declared: 'pg1',
      from: 'pg1',
      to: 'pg2',
      reason: 'failover',
      at: NOW,
    };
    const failedOver = running(specOf({ primary: 'pg2' }));
    const record = { ...failedOver.record, spec: specOf() };
    const swarm = await world(withState({ ...failedOver, record }, { override }));
    const text = await pgswarm(swarm, 'plan -f FILE', { switchover: { timeout: '20s' } });
    expect(text).to.include('The change will take effect as soon as it is applied.');
    expect(text).to.match(/will still report:\s+pg2 is the primary instead of pg1/);
  });
});

describe('a cluster from before version 0.6.0', () => {
  useDirectory();

  /** What version 0.5.0 stored for a minimal file. */
  function formerSpec(changes: Partial<Spec> = {}): Spec {
    const { endpoint: _, ...others } = specOf();
    const backup = { retention: { keep: null, maxAgeMs: null }, schedules: [] };
    return { ...others, network: { subnet: SUBNET }, backup, ...changes };
  }

  function formerWorld(spec = formerSpec(), file: File = {}): Promise<World> {
    const situation = running(spec);
    const { formerDefaults: _, ...record } = situation.record;
    return world({ ...situation, record: { ...record, document: document(file) } });
  }

  const stored = async ({ store }: World): Promise<SpecRecord> =>
    (await store.read<SpecRecord>(specRecordName('orders')))!.value;

  it('keeps every setting through unrelated edits', async () => {
    const swarm = await formerWorld();
    expect(await pgswarm(swarm, 'apply -f FILE')).to.include('orders unchanged');
    for (const primary of ['pg2', 'pg1']) {
      await pgswarm(swarm, 'apply -f FILE', { primary });
      expect((await stored(swarm)).spec).to.deep.equal(formerSpec({ primary }));
    }
  });

  it('keeps every setting when the operator applies a file', async () => {
    const swarm = await formerWorld();
    const access = portsOf(swarm, recordingOutput()).connect();
    const { spec } = await validateSubmittedDocument(document({ primary: 'pg2' }), 'git', {
      operator: { informedView: () => Promise.resolve(null) },
      store: swarm.store,
      swarm: access,
      images: { find: () => Promise.resolve(null) },
      allowed: parseAllowlists({ sources: 'cluster:orders' }, []),
      operatorImage: 'pgswarm:dev',
    });
    expect(spec).to.deep.equal(formerSpec({ primary: 'pg2' }));
  });

  it('keeps session pooling, while a new endpoint has none', async () => {
    const endpoint = {
      port: 6432,
      readOnlyPort: null,
      pooling: 'session',
      clientsMax: 1000,
      networks: [],
    } as const;
    const pooled = await formerWorld(formerSpec({ endpoint }), { endpoint: {} });
    expect(await pgswarm(pooled, 'apply -f FILE', { endpoint: {} })).to.include('unchanged');
    const direct = await formerWorld();
    await pgswarm(direct, 'apply -f FILE', { endpoint: {} });
    expect((await stored(direct)).spec.endpoint?.pooling).to.equal('none');
  });

  it('does not open its ports if the file stops saying that it is private', async () => {
    const network = { subnet: SUBNET, publishPorts: false } as const;
    const swarm = await formerWorld(formerSpec({ network }), { network });
    expect(await pgswarm(swarm, 'apply -f FILE')).to.include('unchanged');
  });

  for (const [name, file] of [
    ['a minimal file', {}],
    ['a file that names all ports', { servers: WITH_PORTS, endpoint: { port: 6432 } }],
  ] as const) {
    it(`becomes like a new cluster with the printed lines, and back again: ${name}`, async () => {
      const own = structuredClone(file) as File;
      const before = applySpecDefaults(withDirectAccess(document(own)));
      const swarm = await formerWorld(before, own);
      const lines = (await pgswarm(swarm, 'plan -f FILE', own)).match(/^ {2}\w+: \{.*/gm) ?? [];
      const currentDefaultLines = listCurrentDefaultLines(await stored(swarm));
      const [finding] = checkFormerDefaults({ clusters: [{ ...before, currentDefaultLines }] });
      for (const line of lines) expect(finding?.remedy).to.include(line.trim());
      const added = load(lines.join('\n')) as Record<string, object>;
      const merged = Object.entries(added).map(([key, value]) => [
        key,
        { ...(own as Record<string, object>)[key], ...value },
      ]);
      await pgswarm(swarm, 'apply -f FILE', { ...own, ...(Object.fromEntries(merged) as File) });
      expect((await stored(swarm)).spec).to.deep.equal(specOf(own));
      expect(listCurrentDefaultLines(await stored(swarm))).to.deep.equal([]);
      await pgswarm(swarm, 'apply -f FILE', own);
      expect((await stored(swarm)).spec).to.deep.equal(before);
    });
  }

  it('is not reminded of the settings that its file names', async () => {
    const swarm = await formerWorld();
    await pgswarm(swarm, 'apply -f FILE', withDirectAccess(document()).spec);
    expect(await stored(swarm)).to.include({ generation: 1 });
    expect(listCurrentDefaultLines(await stored(swarm))).to.deep.equal([]);
  });

  it('has the same settings if it is created from its recovery file or a backup', async () => {
    const record = await stored(await formerWorld());
    const old = { ...IDENTITY_DEFAULTS, uid: 'u', systemIdentifier: '7' };
    const saved = { name: 'orders', document: document(), primary: 'pg1', requiredSecrets: [] };
    const files = [old, { ...old, formerDefaults: listFormerDefaults(record) }].map((identity) =>
      buildRecoveryClusterFile({ ...saved, identity }, 'volumes'),
    );
    for (const file of [...files, readClusterFile(record)]) {
      expect(validateDocument(file).spec).to.deep.equal(formerSpec());
    }
  });

  for (const [name, kept, expected] of [
    ['keeps its settings', {}, formerSpec()],
    ['is told from a later cluster', { formerDefaults: [] }, specOf()],
  ] as const) {
    it(`${name} if it is created again from its original file`, async () => {
      const swarm = await world(null);
      const identity = { uid: 'u', systemIdentifier: '7', ...kept };
      await swarm.store.create(identityRecordName('orders'), identity);
      for (const primary of ['pg1', 'pg2']) {
        await pgswarm(swarm, 'apply -f FILE', { primary });
        expect((await stored(swarm)).spec).to.deep.equal({ ...expected, primary });
      }
    });
  }
});
