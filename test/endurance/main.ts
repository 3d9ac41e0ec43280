/**
 * `npm run test:endurance`: overlaps random operations with random faults on the cluster from
 * `pgswarm init`. After each round, the cluster must become healthy unaided, with every transfer.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { ROOT } from '../e2e/deployment';
import { note, step } from '../lab/progress';
import { pause } from '../lab/shell';
import { openLab, type LabChoice } from '../matrix/open';
import { Random } from '../sim/kernel/random';
import { openBucket } from '../support/bucket';
import { Bank } from './bank';
import { FAULTS } from './faults';
import { Ledger } from './ledger';
import { OPERATIONS } from './operations';

interface Options extends LabChoice {
  readonly from: number;
  readonly rounds: number;
  readonly minutes: number;
  readonly restoreEvery: number;
}

const program = new Command('test:endurance')
  .option('--lab <name>', 'use this lab, and leave it up', 'bench')
  .option('--from <number>', 'the first round; the number of a round is its seed', Number, 1)
  .option('--rounds <count>', 'how many rounds to run', Number, 200)
  .option('--minutes <count>', 'start no round after this time', Number, Infinity)
  .option('--restore-every <count>', 'rounds between restores from off site', Number, 20)
  .addOption(new Option('--image <source>').choices(['build', 'existing']).default('build'));

async function overlap(bank: Bank, status: ClusterStatus, round: number, storePort: number) {
  const { deployment } = bank;
  const { lab } = deployment;
  const random = new Random(round).fork('round');
  const [operation, prepare] = random.pick(Object.entries(OPERATIONS));
  const [fault, inject] = random.pick(Object.entries(FAULTS));
  const [delayMs, durationMs] = [random.integer(300, 5000), random.integer(1000, 20_000)];
  const primary = status.servers.find(({ name }) => name === status.primary)!;
  const standby = random.pick(status.servers.filter((each) => each !== primary)).name;
  const node = random.pick([primary.node!, ...lab.nodes()]);
  const otherNode = random.pick(lab.nodes().filter((each) => each !== node));
  const { begin, finish } = prepare({ bank, round, random, standby });
  const roles = `primary ${primary.name}, standby ${standby}`;
  note(`${new Date().toISOString()} ${operation} (${roles}), ${fault} on ${node} at ${delayMs} ms`);
  const strike = async (): Promise<void> => {
    await pause(delayMs);
    const repair = await inject({ lab, node, otherNode, storePort });
    if (repair === null) return;
    await pause(durationMs);
    await repair();
    // Restarts a Docker daemon that does not rejoin its Swarm, and says so.
    await lab.repair();
  };
  const [{ code, stderr }] = await Promise.all([deployment.pgswarm(...begin), strike()]);
  if (code !== 0) note(`${begin[0]} exited with ${code}: ${stderr.trim().split('\n').at(-1)}`);
  if (finish !== undefined) await deployment.mustPgswarm(...finish);
}

async function runRounds(bank: Bank, ledger: Ledger, storePort: number, options: Options) {
  const endMs = performance.now() + options.minutes * 60_000;
  let status = await bank.untilHealthy(ledger);
  for (let count = 1, isLast = false; !isLast; count += 1) {
    const round = options.from + count - 1;
    await step(`round ${round}`, async () => {
      await overlap(bank, status, round, storePort);
      status = await bank.untilHealthy(ledger);
      await bank.compareServers(ledger);
    });
    isLast = count >= options.rounds || performance.now() >= endMs;
    if (isLast || count % options.restoreEvery === 0) {
      await step('restoring from off site', () => bank.compareOffSite(ledger, round));
      console.log(`${count} rounds passed, with all ${ledger.acknowledged.length} transfers`);
    }
  }
}

async function main(options: Options): Promise<void> {
  const deployment = await openLab(options);
  const bucket = await openBucket({ address: '0.0.0.0' });
  try {
    const bank = await step('creating the cluster', () => Bank.create(deployment, bucket.port));
    const logs = join(ROOT, '.build/e2e', bank.name);
    mkdirSync(logs, { recursive: true });
    const uri = await deployment.mustPgswarm('connect', bank.name, '--with-password');
    const ledger = new Ledger(uri.trim(), join(logs, 'transfers.log'));
    try {
      await runRounds(bank, ledger, bucket.port, options);
    } finally {
      await ledger.stop();
      await deployment.keepLogs(bank.name, bank.name).catch(console.error);
      note(`logs: ${logs}`);
    }
    await deployment.clear();
  } finally {
    await bucket.close();
  }
}

main(program.parse().opts<Options>()).catch((error: unknown) => {
  console.error(error);
  process.exit(1);
});
