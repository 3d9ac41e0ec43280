/** Runs the named major upgrade scenarios, or all of them, and prints their traces. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { keptPlace } from '../kept';
import { Place } from '../place/place';
import { UpgradeLife } from './upgrade-life';
import { OUTDATED_SCENARIOS } from './outdated';
import { SCENARIOS } from './scenarios';
import { STORED_SCENARIOS } from './stored';
import { LINKED_SCENARIOS } from './linked';
import { RETENTION_SCENARIOS } from './retention';

const repository = resolve(__dirname, '../../..');
const ALL = {
  ...SCENARIOS,
  ...LINKED_SCENARIOS,
  ...OUTDATED_SCENARIOS,
  ...STORED_SCENARIOS,
  ...RETENTION_SCENARIOS,
};

async function runScenario(name: string): Promise<boolean> {
  const scenario = ALL[name];
  if (scenario === undefined) throw new Error(`unknown scenario: ${name}`);
  const logs = join(repository, '.build/life/major-upgrade', name);
  rmSync(logs, { recursive: true, force: true });
  mkdirSync(logs, { recursive: true });
  const start = 'file' in scenario ? await keptPlace(scenario.file) : scenario;
  const place = await Place.open(
    resolve(repository, process.env['PGSWARM_DIST'] ?? 'dist', 'main.js'),
    'template' in start ? { template: start.template } : {},
  );
  const life = new UpgradeLife(place, start.wanted);
  try {
    if (!('template' in start)) await life.create();
    await scenario.run(life);
    console.log(`${name}: passed`);
    return true;
  } catch (error) {
    console.log(`${name}: failed; see ${logs}`, error);
    writeFileSync(join(logs, 'seen'), await place.examine());
    return false;
  } finally {
    await life.stopWriting();
    await place.close(logs);
  }
}

async function main(names: readonly string[]): Promise<void> {
  let hasFailed = false;
  for (const name of names) if (!(await runScenario(name))) hasFailed = true;
  process.exit(hasFailed ? 1 : 0);
}

void main(process.argv.length > 2 ? process.argv.slice(2) : Object.keys(ALL));
