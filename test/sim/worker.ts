/**
 * Runs a range of seeds and prints a JSON line for each. Arguments: from, to (exclusive), step,
 * servers, and 1 to run edits.
 */
import { runEditSeed } from './edits/run';
import { runSeed } from './run';

async function main([
  from = 1,
  to = 2,
  step = 1,
  servers = 0,
  edits = 0,
]: readonly number[]): Promise<void> {
  for (let seed = from; seed < to; seed += step) {
    const options = {
      servers: servers === 2 || servers === 3 ? servers : null,
      trace: null,
      storage: 'some',
      managers: 'some',
    } as const;
    const { violation, events, simulatedMs } = await (edits === 1
      ? runEditSeed(seed, null)
      : runSeed(seed, options));
    console.log(JSON.stringify({ violation, events, simulatedMs }));
  }
  // Exit explicitly, because leftover handles could keep the process alive.
  process.stdout.write('', () => process.exit(0));
}

void main(process.argv.slice(2).map(Number));
