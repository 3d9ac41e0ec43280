/**
 * `npm run bench:probes`: measures the CPU time of the probes and statistics of an idle server, as the
 * difference between two pairs that run at the same time. It includes PostgreSQL's share.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { settingsWith } from '../integration/support/assignments';
import { findBinDirectory } from '../integration/support/instance-process';
import { Pair } from '../integration/support/pair';
import { pause } from '../lab/shell';
import { summarise } from './statistics';

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '5' }, seconds: { type: 'string', default: '60' } },
});
const WARM_UP_MS = 60_000;

/** Returns the hundredths of a second used by a process and its descendants, including exited ones. */
function countTicks(root: number): number {
  const processes = readdirSync('/proc').flatMap((pid) => {
    if (!/^\d+$/.test(pid)) return [];
    try {
      const text = readFileSync(`/proc/${pid}/stat`, 'latin1');
      const fields = text
        .slice(text.lastIndexOf(')') + 2)
        .split(' ')
        .map(Number);
      const ticks = fields.slice(11, 15).reduce((sum, each) => sum + each);
      return [{ pid: Number(pid), parent: fields[1], ticks }];
    } catch {
      // The process has exited, and is counted with its parent.
      return [];
    }
  });
  const sumFrom = (pid: number): number =>
    processes.reduce(
      (sum, each) =>
        sum + (each.pid === pid ? each.ticks : 0) + (each.parent === pid ? sumFrom(each.pid) : 0),
      0,
    );
  return sumFrom(root);
}

async function main(): Promise<void> {
  const create = (): Pair => new Pair(findBinDirectory() ?? '', settingsWith({}));
  const [probed, baseline] = [create(), create()];
  const seconds = Number(values.seconds);
  const percents: Record<string, number[]> = {};
  try {
    await probed.start();
    await baseline.start({ NODE_OPTIONS: `--require ${join(__dirname, 'without-probes.cjs')}` });
    await pause(WARM_UP_MS);
    const servers = [probed, baseline].flatMap((pair) => [pair.primary.pid, pair.standby.pid]);
    for (let run = 0; run < Number(values.runs); run += 1) {
      const before = servers.map(countTicks);
      await pause(seconds * 1000);
      const used = servers.map((pid, index) => (countTicks(pid) - before[index]!) / seconds);
      for (const [index, role] of ['primary', 'standby'].entries()) {
        (percents[`${role} without probes`] ??= []).push(used[index + 2]!);
        (percents[`probes on the ${role}`] ??= []).push(used[index]! - used[index + 2]!);
      }
    }
  } finally {
    await Promise.all([probed.end(), baseline.end()]);
  }
  console.log('CPU time in percent of one core:');
  console.table(
    Object.fromEntries(Object.entries(percents).map(([name, each]) => [name, summarise(each)])),
  );
}

void main().then(() => process.exit(0));
