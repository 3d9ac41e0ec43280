/** Checks that servers are never restarted with an incompatible PostgreSQL major version. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import { stateRecordName } from '../../../src/core/base/names';
import { type ClusterState } from '../../../src/core/model/state';
import { portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { spec } from '../../support/world';

const IMAGES = {
  'pgswarm:new-pg17': ['PG_MAJOR=17'],
  'pgswarm:new-pg18': ['PATH=/usr/lib/postgresql/18/bin:/bin'],
  'pgswarm:new-pg18-from17': ['PG_MAJOR=18', 'PG_PREVIOUS_MAJOR=17'],
};

describe('PostgreSQL version check for images', () => {
  const folder = mkdtempSync(join(tmpdir(), 'pgswarm-version-'));
  after(() => rmSync(folder, { recursive: true }));

  async function pgswarm(line: string) {
    const made = { ...(await world(running(spec()))), images: IMAGES };
    const output = recordingOutput();
    const code = await runCli(line.split(' '), portsOf(made, output));
    const state = await made.store.read<ClusterState>(stateRecordName('orders'));
    return { said: `${code}: ${output.text()}`, image: state?.value.image };
  }

  it('rejects a mismatch in upgrade', async () => {
    const { said, image } = await pgswarm('upgrade orders --image pgswarm:new-pg18');
    expect(said).to.match(
      /^1: .*contains PostgreSQL 18, but spec\.postgres\.version is 17.*--postgres 17/,
    );
    expect(image).not.to.equal('pgswarm:new-pg18');
  });

  for (const image of [
    'pgswarm:new-pg17',
    'pgswarm:new-pg18-from17',
    'registry.example.com/unknown-here:1',
  ]) {
    it(`accepts ${image}`, async () => {
      const after = await pgswarm(`upgrade orders --image ${image} --wait 1`);
      expect(after.image).to.equal(image);
    });
  }

  it('requires both versions for a major upgrade', async () => {
    const apply = async (image: string): Promise<string> => {
      const file = join(folder, 'upgrade.yaml');
      const pair = readFileSync('examples/pair.yaml', 'utf8').replace('version: 17', 'version: 18');
      writeFileSync(file, pair.replace('\nspec:\n', `\nspec:\n  image: ${image}\n`));
      return (await pgswarm(`apply -f ${file}`)).said;
    };
    expect(await apply('pgswarm:new-pg18')).to.match(/^1: .*needs 17 and 18.*--upgrade-from 17/s);
    expect(await apply('pgswarm:new-pg18-from17')).to.match(/^0: /);
  });

  it('rejects a mismatch in apply', async () => {
    const file = join(folder, 'pair.yaml');
    const pair = readFileSync('examples/pair.yaml', 'utf8');
    writeFileSync(file, pair.replace('\nspec:\n', '\nspec:\n  image: pgswarm:new-pg18\n'));
    expect((await pgswarm(`apply -f ${file}`)).said).to.match(/^1: .*contains PostgreSQL 18/);
  });
});
