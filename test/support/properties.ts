/**
 * fast-check with a fixed seed, so that every run of a property test checks the same cases. Set
 * `PGSWARM_SEED` to explore other cases.
 */
import fc from 'fast-check';

const seed = Number(process.env['PGSWARM_SEED'] ?? 1);
if (!Number.isInteger(seed)) throw new Error('PGSWARM_SEED must be an integer');
fc.configureGlobal({ seed });

export default fc;
