import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { findAssignment } from '../../../../src/core/reconcile/assignment';
import { decide } from '../../../../src/core/reconcile/decide';
import { evaluateFailoverCandidates } from '../../../../src/core/availability/failover/candidates';
import { type AssignedTask } from '../../../../src/core/model/protocol';
import { volumeIdForTerm } from '../../../../src/core/swarm/storage/shared-storage';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { checkSpec } from '../../../../src/core/reconcile/cluster-file/checks';
import { buildDesiredSwarmObjects } from '../../../../src/core/swarm/services/desired';
import { copyQuiescedDataDirectory } from '../../../../src/instance/shared-storage/copy-idle-directory';
import { discardDataDirectory, readVolumeStatus } from '../../../../src/instance/volume/volume';
import { document } from '../../../support/documents';
import { running, switchover, withReport, withSpec, withState } from '../../../support/world';

const STORAGE = { sharedStorage: { path: '/mnt' } };
const volumes = { pg1: { volumeId: '01234567-pg1-0' } };
const seen = { volumeId: '01234567-pg1-0', canClone: true, bytes: 0 };
const onStorage = (situation: ClusterSnapshot): ClusterSnapshot =>
  withState(withSpec(situation, STORAGE), { volumes });
const taskOf = (situation: ClusterSnapshot, server: string): AssignedTask | undefined =>
  findAssignment(buildClusterView(situation, situation.state!), server)?.task;
const { promoting } = switchover();

describe('shared storage', () => {
  const pair = withReport(onStorage(running()), 'pg2', {
    postgres: { state: 'stopped', control: null, standbySignal: false },
    volume: { kind: 'empty' },
    shared: seen,
  });

  it('runs one server and tells the idle servers which server owns the data', () => {
    expect(taskOf(pair, 'pg1')?.kind).to.equal('primary');
    expect(taskOf(pair, 'pg2')).to.deep.equal({ kind: 'idle', holder: 'pg1', isOutdated: true });
    expect(decide(pair).rule).to.not.match(/standby|volume/);
  });

  it('has a new primary copy the data before the old copy becomes outdated', () => {
    const before = onStorage(promoting);
    const volumeId = volumeIdForTerm(before.state!, 'pg2');
    expect(taskOf(before, 'pg2')).to.deep.equal({ kind: 'take-over', from: 'pg1', volumeId });
    expect(taskOf(before, 'pg1')).to.deep.equal({ kind: 'idle', holder: 'pg1' });
    const { systemIdentifier } = before.state!;
    const tag = {
      ...{ cluster: 'orders', server: 'pg2', volumeId },
      systemIdentifier: systemIdentifier!,
    };
    const filled = withReport(before, 'pg2', { volume: { kind: 'tagged', tag } });
    expect(decide(filled).rule).to.equal('shared-data-taken');
    const taken = withState(filled, { volumes: { pg2: { volumeId } } });
    expect(taskOf(taken, 'pg2')?.kind).to.equal('primary');
    expect(taskOf(taken, 'pg1'), 'before the new primary is running').to.deep.equal({
      kind: 'idle',
      holder: 'pg2',
    });
  });

  it('fails over only to a server that can access the data', () => {
    const judged = (shared: typeof seen | undefined): string[] => {
      const { shared: _, ...report } = pair.observation.reports['pg2']!.report;
      const situation = withReport(pair, 'pg2', {
        ...report,
        ...(shared === undefined ? {} : { shared }),
      });
      const { eligible, rejected } = evaluateFailoverCandidates(
        buildClusterView(situation, situation.state!),
      );
      return [
        ...eligible.map(({ server }) => server.name),
        ...rejected.map(({ because }) => because),
      ];
    };
    expect(judged(seen)).to.deep.equal(['pg2']);
    expect(judged({ ...seen, volumeId: 'other' }).join()).to.match(
      /cannot find pg1's data directory/,
    );
  });

  it('is mounted on every server, with a separate folder for each', () => {
    const { spec } = pair.record;
    const around = {
      ...{ uid: 'u', image: 'i', nodeIds: { pg1: 'a', pg2: 'b' }, first: null },
      fingerprints: { control: 'c', replication: 'r', owner: 'o', endpoint: 'e' },
    };
    const text = JSON.stringify(
      buildDesiredSwarmObjects(spec, around).services.map((each) => each.spec),
    );
    expect(text).to.include('{"Type":"bind","Source":"/mnt","Target":"/var/lib/pgswarm/shared"}');
    expect(text).to.include(`PGSWARM_DATA_DIR=/var/lib/pgswarm/shared/${spec.cluster}/pg2`);
    expect(text).to.not.include(`pgswarm.${spec.cluster}.pg2.data`);
  });

  it('rejects incompatible settings and storage changes', () => {
    const { spec, ...rest } = document();
    const findings = (more: object, own?: object): string[] =>
      checkSpec(
        { ...rest, spec: { ...spec, ...more } },
        own === undefined ? [] : [{ cluster: rest.metadata.name, subnet: '10.0.200.0/24', ...own }],
      ).map(({ path, message }) => `${path}: ${message}`);
    expect(findings(STORAGE)).to.deep.equal([]);
    expect(findings({ ...STORAGE, replication: { synchronous: { number: 1 } } }).join()).to.match(
      /spec.replication.synchronous: with `sharedStorage`, only the primary runs/,
    );
    expect(findings({ sharedStorage: {} }).join()).to.match(
      /the storage location is not specified/,
    );
    expect(findings(STORAGE, { dataVersion: 17 }).join()).to.match(
      /cannot be moved from per-server volumes/,
    );
    expect(findings(STORAGE, { dataVersion: 17, ...STORAGE })).to.deep.equal([]);
    expect(findings({}, { dataVersion: 17, ...STORAGE }).join()).to.match(
      /cannot be moved from shared storage/,
    );
  });
});

describe('copying an idle data directory', () => {
  let root = '';
  const [from, to] = ['from', 'to'];
  const copy = async (): Promise<void> =>
    await copyQuiescedDataDirectory({
      ...{ from: join(root, from), to: join(root, to) },
      signal: new AbortController().signal,
      onProgress: () => undefined,
    });

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'pgswarm-at-rest-'));
    mkdirSync(join(root, from, 'base'), { recursive: true });
    mkdirSync(join(root, to));
    writeFileSync(join(root, from, 'base/1'), 'one');
    writeFileSync(join(root, from, 'postmaster.pid'), '1');
  });
  afterEach(() => rmSync(root, { recursive: true }));

  it("copies all files except the postmaster's runtime files", async () => {
    await copy();
    const found = execFileSync('find', ['.', '-type', 'f'], { cwd: join(root, to) }).toString();
    expect(found.trim()).to.equal('./base/1');
  });

  it('retries until the source stops changing', async () => {
    const file = join(root, from, 'base/1');
    let left = 40;
    const writing = setInterval(() => {
      if ((left -= 1) > 0) appendFileSync(file, '+');
      else clearInterval(writing);
    }, 10);
    await copy();
    expect(left, 'writes remaining after the copy').to.be.at.most(0);
    expect(readFileSync(join(root, to, 'base/1'), 'utf8')).to.equal(readFileSync(file, 'utf8'));
  });

  it('rejects tablespaces', async () => {
    mkdirSync(join(root, from, 'pg_tblspc'));
    execFileSync('ln', ['-s', '/elsewhere', join(root, from, 'pg_tblspc/16384')]);
    const said = await copy().then(
      () => '',
      (error: unknown) => (error as Error).message,
    );
    expect(said).to.match(/has a tablespace \(pg_tblspc\/16384\)/);
  });
});

describe('discarding outdated data', () => {
  it('leaves an empty volume', async () => {
    const volume = mkdtempSync(join(tmpdir(), 'pgswarm-outdated-'));
    const owner = { cluster: 'orders', server: 'pg1' };
    mkdirSync(join(volume, 'pgdata'));
    const tag = { ...owner, systemIdentifier: '7', volumeId: 'v1' };
    writeFileSync(join(volume, 'pgswarm.json'), JSON.stringify(tag));
    writeFileSync(join(volume, 'primary-term'), '1');
    expect((await readVolumeStatus(volume, owner)).kind).to.equal('tagged');
    await discardDataDirectory(volume);
    expect(await readVolumeStatus(volume, owner)).to.deep.equal({ kind: 'empty' });
    rmSync(volume, { recursive: true });
  });
});
