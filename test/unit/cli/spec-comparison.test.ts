import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { validateDocument } from '../../../src/adapters/files/documents';
import { validateClusterFile } from '../../../src/cli/documents';
import { runCli } from '../../../src/cli/main';
import { listSpecChanges, type SpecChange } from '../../../src/cli/text/spec-changes';
import { specRecordName } from '../../../src/core/base/names';
import { listSpecDifferences } from '../../../src/core/model/spec/compare';
import { listSpecChangeImpacts } from '../../../src/core/reconcile/cluster-file/change-impacts';
import { type SpecRecord } from '../../../src/core/model/spec/spec';
import { recorded, recordFolder } from '../../contract/recorded';
import { storedSpecsRead } from '../../contract/spec';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { PREVIOUS_RELEASE } from '../../support/releases';
import { planPathOf } from '../../support/plan-paths';
import { editOf, specFields, withValue } from '../../support/spec-edits';

const FOLDER = recordFolder(PREVIOUS_RELEASE.version);

describe('spec comparison', () => {
  let folder: string;
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-spec-'));
  });
  after(() => rmSync(folder, { recursive: true }));

  /** Applies both files, checks that the second is stored, and returns the changes in its plan. */
  async function applyEdit(first: unknown, second: unknown): Promise<readonly SpecChange[]> {
    const swarm = await world(null);
    const pgswarm = async (document: unknown, ...args: string[]): Promise<string> => {
      const file = join(folder, 'orders.yaml');
      writeFileSync(file, JSON.stringify(document));
      const [stdout, stderr] = [recordingOutput(), recordingOutput()];
      const ports = portsOf(swarm, { ...stdout, note: stderr.note });
      expect(await runCli([...args, '-f', file], ports), stderr.text()).to.equal(0);
      return stdout.text();
    };
    await pgswarm(first, 'apply');
    const plan = JSON.parse(await pgswarm(second, 'plan', '-o', 'json')) as {
      changes: SpecChange[];
    };
    expect(plan).to.include({ outcome: 'changed', generation: 2 });
    expect(await pgswarm(second, 'apply')).to.include('orders changed (generation 2)');
    const stored = await swarm.store.read<SpecRecord>(specRecordName('orders'));
    expect(stored?.value.spec).to.deep.equal(validateDocument(second).spec);
    return plan.changes;
  }

  const full = validateClusterFile(join(FOLDER, 'every-field.yaml'), []);
  const spec = full.spec!;

  for (const field of specFields()) {
    const name = field.path.join('.');
    // Changing only this field always yields an invalid file, so it has its own test below.
    if (name === 'spec.bootstrap.restore.remote') continue;
    it(`plans and applies a change of ${name}`, async () => {
      const changes = await applyEdit(...editOf(field));
      expect(changes.map(({ path }) => path).join('\n')).to.match(planPathOf(field));
    });
  }

  it('plans and applies a change of spec.bootstrap.restore.remote', async () => {
    const restoring = (source: object): unknown =>
      withValue(full.document, ['spec', 'bootstrap', 'restore'], {
        from: 'old',
        target: { latest: true },
        ...source,
      });
    const changes = await applyEdit(restoring({ server: 'pg1' }), restoring({ remote: true }));
    expect(changes.map(({ path }) => path)).to.deep.equal(['spec.bootstrap.restore']);
  });

  it('plans and applies adding and removing archive.remote', async () => {
    const { document } = validateClusterFile(join(FOLDER, 'shared-path.yaml'), []);
    const local = withValue(document, ['spec', 'archive'], {});
    expect(await applyEdit(local, document)).to.deep.equal([
      { path: 'spec.archive.remote.volume', from: null, to: 'off-site' },
      { path: 'spec.archive.remote.secret', from: null, to: 'orders-off-site' },
    ]);
    expect((await applyEdit(document, local)).map(({ to }) => to)).to.deep.equal([null, null]);
  });

  it('shows a reordered list as one change', () => {
    expect(
      listSpecChanges(spec, { ...spec, databases: spec.databases!.toReversed() }),
    ).to.deep.equal([{ path: 'spec.databases', from: 'stock, scratch', to: 'scratch, stock' }]);
  });

  it('shows a reordered list next to a change in one of its items', () => {
    const [stock, scratch] = spec.databases!;
    const databases = [scratch!, { ...stock!, connectionLimit: 30 }];
    expect(listSpecChanges(spec, { ...spec, databases })).to.deep.equal([
      { path: 'spec.databases', from: 'stock, scratch', to: 'scratch, stock' },
      { path: 'spec.databases.stock.connectionLimit', from: '20', to: '30' },
    ]);
  });

  it('shows different values that have the same text as JSON', () => {
    const withHba = (owner: string, ...hba: string[]) => ({
      ...spec,
      postgres: { ...spec.postgres, owner, hba },
    });
    expect(listSpecChanges(withHba('x', 'a # | b'), withHba('y', 'a #', 'b'))).to.deep.equal([
      { path: 'spec.postgres.hba', from: '["a # | b"]', to: '["a #","b"]' },
      { path: 'spec.postgres.owner', from: 'x', to: 'y' },
    ]);
  });

  it('shows a field that has no formatter, next to other changes', () => {
    const next = { ...spec, primary: 'pg2', switchover: { ...spec.switchover, retries: 3 } };
    expect(listSpecChanges(spec, next)).to.deep.equal([
      { path: 'spec.primary', from: 'pg1', to: 'pg2' },
      { path: 'spec.switchover.retries', from: null, to: '3' },
    ]);
  });

  it('warns that a new shared-storage path does not move the data', () => {
    const at = (path: string) => ({ ...spec, sharedStorage: { path } });
    expect(listSpecChangeImpacts(at('/a'), at('/b'))[0]).to.include('does not move data');
    expect(listSpecChangeImpacts(at('/a'), at('/a'))).to.deep.equal([]);
  });

  it('ignores the order of keys', () => {
    const reordered = { ...spec, ulimits: { nofile: 65536, memlock: -1 } };
    expect(listSpecDifferences(spec, reordered)).to.deep.equal([]);
  });

  it('finds no change in a file that was applied by the previous release', () => {
    const current = storedSpecsRead(PREVIOUS_RELEASE.version);
    for (const [file, stored] of Object.entries(recorded('spec-read'))) {
      expect(listSpecDifferences(stored, current[file]!), file).to.deep.equal([]);
    }
  });
});
