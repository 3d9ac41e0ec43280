/**
 * Covers the ways in which editors save files: in place, by renaming, or by deleting and
 * recreating.
 */
import { mkdtempSync, renameSync, rmSync, symlinkSync, unlinkSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { SpecDirectoryWatcher } from '../../../src/operator/folder/spec-folder';
import { eventually } from '../../support/eventually';
import { spec } from '../../support/world';

describe('a watched folder', () => {
  let folder: string;
  let watched: SpecDirectoryWatcher;
  const accepted: string[] = [];
  const path = (name = 'orders.yaml'): string => join(folder, name);

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-folder-'));
    accepted.length = 0;
    watched = new SpecDirectoryWatcher(folder, {
      log: createLogger({ silent: true }),
      validate: async (file) => ({
        spec: spec({ primary: await readFile(file, 'utf8') }),
        document: {},
        findings: [],
      }),
      appliedDigests: () => Promise.resolve([]),
      accept: (file) => {
        accepted.push(file.spec.primary);
        return Promise.resolve();
      },
      refuse: () => undefined,
    });
    writeFileSync(path(), 'first');
    watched.start();
  });

  afterEach(() => {
    watched.stop();
    rmSync(folder, { recursive: true, force: true });
  });

  const untilAccepted = (...texts: readonly string[]): Promise<void> =>
    eventually(() => {
      expect(accepted).to.deep.equal(texts);
      return Promise.resolve();
    });

  it('applies a file that is overwritten, renamed or recreated', async () => {
    await untilAccepted('first');
    writeFileSync(path(), 'in place');
    await untilAccepted('first', 'in place');
    writeFileSync(path('.orders.yaml.swp'), 'renamed');
    renameSync(path('.orders.yaml.swp'), path());
    await untilAccepted('first', 'in place', 'renamed');
    unlinkSync(path());
    writeFileSync(path(), 'recreated');
    await untilAccepted('first', 'in place', 'renamed', 'recreated');
  });

  it("ignores editors' temporary files and dangling symlinks", async () => {
    await untilAccepted('first');
    symlinkSync('jane@host.1234', path('.#orders.yaml'));
    symlinkSync('nowhere', path('dangling.yaml'));
    writeFileSync(path('.orders.yaml'), 'hidden');
    writeFileSync(path(), 'second');
    await untilAccepted('first', 'second');
  });

  it('waits until a file is completely written', async () => {
    await untilAccepted('first');
    for (let part = 1; part <= 20; part += 1) {
      writeFileSync(path(), `part ${part}`);
      await new Promise((resolve) => setTimeout(resolve, 50));
    }
    await untilAccepted('first', 'part 20');
  });
});
