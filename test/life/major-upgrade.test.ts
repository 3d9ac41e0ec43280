/** Runs the scenarios in `major-upgrade/scenarios.ts`. */
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';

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
