/** Checks tables and indexes for corruption with pg_amcheck. */
import { errorMessage } from '../../src/core/base/errors';
import { type Random } from '../sim/kernel/random';
import { Difference, type Life } from './life';

/**
 * Checks every server. The system catalogs take most of the time, so they are checked on only one
 * server.
 */
export async function checkStructure(life: Life, random: Random): Promise<void> {
  const { place, wanted } = life;
  const thorough = random.pick(wanted.servers);
  for (const server of wanted.servers) {
    const part = server === thorough ? [] : ['--schema', 'public'];
    life.say(`pg_amcheck on ${server}`);
    const options = ['--all', '--heapallindexed', '--no-strict-names', ...part];
    try {
      await place.program(server, 'pg_amcheck', ...options);
    } catch (error) {
      const { stdout = '' } = error as { readonly stdout?: string };
      const found = stdout.trim() === '' ? errorMessage(error) : stdout.trim();
      throw new Difference(`pg_amcheck failed on ${server}: ${found}`);
    }
  }
}
