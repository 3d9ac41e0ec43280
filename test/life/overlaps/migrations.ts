/** The actions of an import and of a major upgrade. */
import { WAIT } from '../life';
import { DONE, typing, type Actions, type Run } from './action';

const alreadyRunning = (): Run => ({ begin: () => Promise.resolve(DONE) });
const cancelImport = typing('cutover', '--cancel', '--yes', ...WAIT);

export const MIGRATIONS: Actions = {
  import: { runsAs: 'import', needs: 'import', prepare: alreadyRunning },
  cutover: {
    requests: ['cutover'],
    runsAs: 'cutover',
    needs: 'import',
    isFinal: true,
    prepare: typing('cutover', '--yes', ...WAIT),
  },
  'cancel-import': {
    requests: ['decision'],
    needs: 'import',
    isFinal: true,
    abandonsImport: true,
    prepare: cancelImport,
  },
  'cancelled-import': {
    runsAs: 'import',
    needs: 'import',
    isFinal: true,
    abandonsImport: true,
    prepare: async (turn) => {
      await cancelImport(turn).begin();
      return alreadyRunning();
    },
  },
  upgrade: {
    requests: ['upgrade'],
    runsAs: 'upgrade',
    needs: 'declared-upgrade',
    isFinal: true,
    prepare: typing('major-upgrade', '--yes', ...WAIT),
  },
  undecided: { runsAs: 'undecidedUpgrade', needs: 'undecided-upgrade', prepare: alreadyRunning },
  undo: {
    requests: ['undo'],
    needs: 'undecided-upgrade',
    isFinal: true,
    prepare: typing('major-upgrade', '--undo', '--yes', ...WAIT),
  },
  accept: {
    requests: ['decision'],
    needs: 'undecided-upgrade',
    isFinal: true,
    prepare: typing('major-upgrade', '--accept', '--yes', ...WAIT),
  },
};
