/** Tests `apply` with multiple files, generation checks and command aliases. */
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { loadAll } from 'js-yaml';
import { parseSecondsOption } from '../../../src/cli/arguments';
import { runCli } from '../../../src/cli/main';
import { specRecordName } from '../../../src/core/base/names';
import { type SpecRecord } from '../../../src/core/model/spec/spec';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { running, withReport } from '../../support/world';

const text = (cluster: string, subnet: number): string => `
apiVersion: pgswarm.dev/v1
kind: PostgresCluster
metadata: { name: ${cluster} }
spec:
  postgres: { version: 17 }
  network: { subnet: 10.0.${subnet}.0/24 }
  primary: pg1
  servers: [{ name: pg1, node: { hostname: n1 }, port: ${5400 + (subnet % 100)} }]
`;

describe('pgswarm apply with several files', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-apply-'));
  after(() => rmSync(folder, { recursive: true, force: true }));

  const file = (name: string, content: string): string => {
    const path = join(folder, name);
    writeFileSync(path, content);
    return path;
  };
  const a = file('a.yaml', text('shop', 201));
  const b = file('b.yaml', text('stock', 202));
  const faulty = file('c.yaml', text('third', 203).replace('pg1\n', 'pg7\n'));

  async function type(...argv: readonly string[]) {
    const swarm = await world(null);
    const output = recordingOutput();
    const code = await runCli(argv, portsOf(swarm, output));
    const applied = await Promise.all(
      ['shop', 'stock', 'third'].map(async (name) => {
        const record = await swarm.store.read(specRecordName(name));
        return record === null ? [] : [name];
      }),
    );
    return { code, said: output.text(), applied: applied.flat() };
  }

  for (const argv of [
    ['apply', '-f', a, '-f', b],
    ['apply', a, b],
    ['apply', '-f', a, b],
  ]) {
    it(`applies both: ${argv.join(' ').replaceAll(`${folder}/`, '')}`, async () => {
      const { code, said, applied } = await type(...argv);
      expect(code, said).to.equal(0);
      expect(applied).to.deep.equal(['shop', 'stock']);
      expect(said).to.match(/shop created[^]*stock created/);
    });
  }

  it('says that a new name does not rename the cluster', async () => {
    const named = (cluster: string): string =>
      file(`${cluster}.yaml`, text(cluster, 0).replace(/ {2}network.*\n|, port: \d+/g, ''));
    const { code, said } = await type('apply', named('shop'), named('stock'));
    expect(code, said).to.equal(0);
    expect(said).to.include('warning: cluster shop is not renamed to stock.');
    expect((await type('apply', a, b)).said).to.not.include('renamed');
  });

  it('warns when the file is older than the current spec', async () => {
    const swarm = await world(null);
    const apply = async (path: string): Promise<string> => {
      const output = recordingOutput();
      expect(await runCli(['apply', path], portsOf(swarm, output))).to.equal(0);
      return output.text();
    };
    const mine = file('mine.yaml', text('shop', 201));
    const hers = file('hers.yaml', text('shop', 201).replace('port: 5401', 'port: 5499'));
    await apply(hers);
    const inForce = await swarm.store.read<SpecRecord>(specRecordName('shop'));
    const appliedMs = Date.parse(inForce!.value.appliedAt);
    utimesSync(mine, new Date(appliedMs - 60_000), new Date(appliedMs - 60_000));
    const unwrapped = (await apply(mine)).replaceAll(/\s+/g, ' ');
    expect(unwrapped).to.match(/warning: .*mine\.yaml is older than the current spec/);
    utimesSync(hers, new Date(appliedMs + 60_000), new Date(appliedMs + 60_000));
    expect(await apply(hers)).not.to.include('older');
  });

  it('refuses to restore the end of an archive that is behind', async () => {
    const planRestore = async (server: string, target: string): Promise<string> => {
      const archive = {
        last: null,
        failure: null,
        waiting: 1,
        pausedLeftMs: null,
        hasWalOf: [],
        room: null,
        window: null,
      };
      const swarm = await world(
        withReport(running(), 'pg2', { archive: { ...archive, behindMs: 34_000 } }),
      );
      const restore = `  bootstrap: { restore: { from: orders, server: ${server}, target: { ${target} } } }`;
      const output = recordingOutput();
      const path = file('copy.yaml', `${text('copy', 209)}${restore}`);
      const code = await runCli(['apply', path], portsOf(swarm, output));
      expect((await swarm.store.read('pgswarm.copy.spec')) !== null).to.equal(code === 0);
      return `${code}: ${output.text().replaceAll(/\s+/g, ' ')}`;
    };
    expect(await planRestore('pg2', 'latest: true')).to.match(
      /^1: .*is 34 s behind.*a different server's archive, or specify an explicit target/,
    );
    expect(await planRestore('pg1', 'latest: true')).to.match(/^0: /);
    expect(await planRestore('pg2', 'immediate: true')).to.match(/^0: /);
  });

  it('applies no file if any file is invalid', async () => {
    const { code, said, applied } = await type('apply', '-f', a, '-f', faulty);
    expect(code).to.equal(1);
    expect(applied).to.deep.equal([]);
    expect(said).to.match(/c\.yaml:[^]*spec\.primary[^]*No files were applied/);
  });

  it('prints each plan as a separate YAML document', async () => {
    const { code, said } = await type('plan', a, b, '-o', 'yaml');
    expect(code, said).to.equal(0);
    // The captured output ends with a note about the unreachable operator, which is not YAML.
    const documents = said.slice(0, said.lastIndexOf('operator: silent'));
    const plans = loadAll(documents) as { readonly cluster: string }[];
    expect(plans.map(({ cluster }) => cluster)).to.deep.equal(['shop', 'stock']);
  });

  it('applies only if the generation matches --if-generation', async () => {
    const swarm = await world(null);
    const apply = async (path: string, generation: string, ...more: readonly string[]) => {
      const output = recordingOutput();
      const argv = ['apply', path, '--if-generation', generation, ...more];
      return { code: await runCli(argv, portsOf(swarm, output)), said: output.text() };
    };
    expect((await apply(a, '1')).said).to.match(
      /to be at generation 1, but the cluster does not exist/,
    );
    expect((await apply(a, '0')).code).to.equal(0);
    const moved = file('moved.yaml', text('shop', 201).replace('5401', '5499'));
    expect((await apply(moved, '0', '--dry-run')).code).to.equal(1);
    const late = await apply(moved, '0');
    expect(late.code).to.equal(1);
    expect(late.said).to.match(
      /to be at generation 0, but the current generation is 1.*pgswarm plan/,
    );
    expect((await apply(moved, '1')).said).to.match(/shop changed \(generation 2\)/);
  });

  it('requires a file', async () => {
    const { code, said } = await type('apply');
    expect(code).to.equal(2);
    expect(said).to.match(/no cluster file specified.*pgswarm apply -f orders\.yaml/);
  });

  it('accepts command aliases and durations with units', async () => {
    expect((await type('list')).code).to.equal(0);
    expect((await type('get', 'nothing')).said).to.equal((await type('status', 'nothing')).said);
    expect([
      parseSecondsOption('300'),
      parseSecondsOption('5m'),
      parseSecondsOption('1500ms'),
    ]).to.deep.equal([300, 300, 2]);
  });
});

describe('concurrent apply commands', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-apply-'));
  after(() => rmSync(folder, { recursive: true, force: true }));

  it('give each new cluster its own subnet and leave no claim behind', async () => {
    const swarm = await world(null);
    const paths = ['a', 'b', 'c'].map((name, index) => {
      const path = join(folder, `${name}.yaml`);
      writeFileSync(path, text(name, index).replace(/ {2}network.*\n/, ''));
      return path;
    });
    const codes = await Promise.all(
      [...paths, paths[0]!].map((path) =>
        runCli(['apply', path], portsOf(swarm, recordingOutput())),
      ),
    );
    expect(codes).to.deep.equal([0, 0, 0, 0]);
    const records = (await swarm.store.list()).map(({ value }) => value as SpecRecord);
    expect(records.map(({ generation }) => generation)).to.deep.equal([1, 1, 1]);
    expect(records.map(({ spec }) => spec.network.subnet)).to.have.members([
      '10.0.200.0/24',
      '10.0.201.0/24',
      '10.0.202.0/24',
    ]);
  });
});
