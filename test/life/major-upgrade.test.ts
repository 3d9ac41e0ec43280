/** Runs the scenarios in `major-upgrade/scenarios.ts` and `major-upgrade/stored.ts`. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { versionsSince } from '../support/releases';

const COMMAND = ['run.sh', 'main.ts'].map((name) => resolve(__dirname, 'major-upgrade', name));

function itPasses(title: string, scenario: string): void {
  it(title, async function () {
    this.timeout(900_000);
    const run = promisify(execFile)('bash', [...COMMAND, scenario]);
    const { stdout, stderr } = await run.catch(
      (error: unknown) => error as { readonly stdout: string; readonly stderr: string },
    );
    expect(stdout, stdout + stderr).to.include(`${scenario}: passed`);
  });
}

describe('a major upgrade of a single server', () => {
  itPasses('reports obstacles, keeps the data after failures, and can be undone', 'obstacles');
});

describe('a major upgrade with standbys', () => {
  itPasses('is undone, repeated, failed over and restored from off site', 'undo-and-repeat');
  itPasses('loses no commit if a server is killed in any phase', 'crashes');
  itPasses('is completed and undone if the only standby is delayed', 'delayed-standby');
  itPasses('can be undone if the primary is lost before a standby is cloned', 'lost-primary');
});

for (const version of versionsSince('0.3.0')) {
  describe(`a cluster stored by ${version}`, () => {
    itPasses('returns to the old rows when its major upgrade is undone', `undo-${version}`);
    itPasses(
      'accepts its major upgrade, and restores and expires a retired archive',
      `accept-${version}`,
    );
    itPasses('resumes following its import source, and cuts over', `cutover-${version}`);
  });
}
