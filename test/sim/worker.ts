/**
 * Runs a range of seeds and prints a JSON line for each. Arguments: family, from, to (exclusive), step
 * and servers.
 */
import { setImmediate } from 'node:timers/promises';
import { FAMILIES, type Family } from './families';

async function main(
  family: Family,
  [from = 1, to = 2, step = 1, servers = 0]: readonly number[],
): Promise<void> {
  for (let seed = from; seed < to; seed += step) {
    const { violation, events, simulatedMs } = await FAMILIES[family](seed, {
      servers: servers === 2 || servers === 3 ? servers : null,
      trace: null,
    });
    console.log(JSON.stringify({ violation, events, simulatedMs }));
    // A simulation never returns to the event loop, so its weak references keep their targets alive.
    await setImmediate();
  }
  // Exit explicitly, because leftover handles could keep the process alive.
  process.stdout.write('', () => process.exit(0));
}

void main(process.argv[2] as Family, process.argv.slice(3).map(Number));
