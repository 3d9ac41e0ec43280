/**
 * `npm run bench:release`: compares the switchover downtime of this build with that of the previous
 * release. The two labs take turns, so that changes in the machine's speed affect both alike.
 */
import { Command } from 'commander';
import { join } from 'node:path';
import { Deployment } from '../e2e/deployment';
import { buildRelease, deployRelease } from '../e2e/earlier-release';
import { PREVIOUS_RELEASE } from '../support/releases';
import { Installation } from './installation';
import { ManagedPair } from './managed-pair';
import { runPhase, type Subject } from './phase';
import { summarise } from './statistics';
import { table } from './table';
import { UnmanagedPair } from './unmanaged-pair';

interface Options {
  readonly lab: string;
  readonly releaseLab: string;
  readonly file: string;
  readonly n: number;
}

async function installRelease(lab: string): Promise<void> {
  const checkout = await buildRelease();
  if (checkout === null) throw new Error(`this clone lacks commit ${PREVIOUS_RELEASE.commit}`);
  await deployRelease(await Deployment.open(lab), checkout);
}

async function createCluster(name: string, lab: string, file: string): Promise<Subject<unknown>> {
  const cluster = new ManagedPair(await Installation.find(lab), file);
  await cluster.create();
  return { name, uri: await cluster.uri(), switchOver: (isOver) => cluster.switchOver(isOver) };
}

async function main({ lab, releaseLab, file, n }: Options): Promise<void> {
  await Deployment.open(lab);
  await installRelease(releaseLab);
  const { place } = await Installation.find(lab);
  const clusters = [
    await createCluster(PREVIOUS_RELEASE.version, releaseLab, file),
    await createCluster('this build', lab, file),
  ];
  const pair = await UnmanagedPair.start(place, { archive: true });
  const baseline = { name: 'by hand', uri: pair.uri, switchOver: () => pair.switchOver() };
  const gaps = new Map([baseline, ...clusters].map((each) => [each, [] as number[]]));
  try {
    for (let round = 0; round < n; round += 1) {
      for (const [subject, values] of gaps) {
        const { changes, lost } = await runPhase(subject, { n: 1, load: null, place });
        if (lost > 0) throw new Error(`${subject.name} lost ${lost} acknowledged rows`);
        values.push(changes[0]!.gapMs);
      }
    }
  } finally {
    await pair.remove();
  }
  const rows = [...gaps].map(([{ name }, values]) => {
    const { median, min, max } = summarise(values)!;
    return [name, ...[n, median, min, max].map((each) => each.toFixed(0))];
  });
  console.log(table(['write downtime, ms', 'n', 'median', 'min', 'max'], rows));
}

const program = new Command('bench:release')
  .requiredOption('--lab <name>', 'the lab for this build; its clusters are deleted')
  .requiredOption('--release-lab <name>', 'the lab for the release; its clusters are deleted')
  .option('-f, --file <file>', 'the cluster file', join(__dirname, 'peers/trio.yaml'))
  .option('-n <count>', 'switchovers for each build', Number, 21);

main(program.parse().opts<Options>()).catch((error: unknown) => {
  console.error(error);
  process.exitCode = 1;
});
