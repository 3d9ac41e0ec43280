/** The actions that a user requests from an ordinary cluster. */
import { WAIT, type Life } from '../life';
import { CLUSTER, type Typed } from '../place/place';
import { prepareSlowDump, prepareSlowFile, SLOW_DATABASE } from '../steps/slow-dump';
import { command, edit, typing, type Actions, type Run, type Turn } from './action';
import { KEY_ROTATION } from './key-rotation';

/** Without this delay, a deletion would end before it could be interrupted. */
const REMOVAL_DELAY_MS = 500;

const update = (life: Life): Promise<Typed> =>
  edit(life, { openFiles: (life.wanted.openFiles ?? 65_536) + 1 });

const load = (life: Life, source: string): Run => ({
  begin: () =>
    command(life, 'load', source, '--database', SLOW_DATABASE, '--replace', '--yes', ...WAIT),
});

const restore = ({ life }: Turn): Required<Run> => ({
  begin: () => command(life, 'restore', '--latest', '--yes', ...WAIT),
  end: () => command(life, 'restore', '--undo', '--yes', ...WAIT),
});

/** A suspended startup process does not start another WAL receiver. */
async function prepareRepair({ life, standby }: Turn): Promise<Run> {
  const container = life.place.swarm.container(standby);
  const query = async (text: string): Promise<string> =>
    String((await life.place.sessions.query(standby, 'postgres', text))[0]?.['pid']);
  const startup = await query("select pid from pg_stat_activity where backend_type = 'startup'");
  const receiver = await query('select pid from pg_stat_wal_receiver');
  await container.run('sh', '-c', `kill -STOP ${startup}; kill ${receiver}`);
  await life.until(`${standby} to stop streaming`, ({ servers }) =>
    servers.some(({ name, streaming }) => name === standby && !streaming),
  );
  return {
    begin: () => update(life),
    // The update may have replaced the container already.
    end: () => container.run('sh', '-c', `kill -CONT ${startup}`).catch(() => undefined),
  };
}

/** An update is a repair for a standby that the first operation has stopped. */
const prepareRepairOfStopped = ({ life, standby }: Turn): Run => ({
  begin: async () => {
    await life.until(`${standby} to stop`, ({ servers }) =>
      servers.some(({ name, state }) => name === standby && state === 'stopped'),
    );
    return await update(life);
  },
});

async function prepareMove({ life, random, standby }: Turn): Promise<Run> {
  const { serverFields = {} } = life.wanted;
  const options = { type: 'xfs', device: `/dev/disk${random.integer(1, 1e9)}` };
  const storage = { data: { driver: 'local', options } };
  await edit(life, {
    serverFields: { ...serverFields, [standby]: { ...serverFields[standby], storage } },
  });
  const isCancelled = (): boolean =>
    life.place.status()!.conditions.some(({ reason }) => reason === 'RecloneRequired');
  return {
    begin: () => command(life, 'reclone', standby, '--yes'),
    // A refused or cancelled move leaves the declared storage unused.
    end: async ({ code }) => {
      if (code !== 0 || (life.primary === standby && isCancelled())) {
        await edit(life, { serverFields });
      }
    },
  };
}

function prepareDeletion({ life }: Turn): Run {
  const { place, wanted } = life;
  const containers = wanted.servers.map((server) => place.swarm.container(server));
  return {
    begin: () => {
      place.swarm.removalDelayMs = REMOVAL_DELAY_MS;
      return command(life, 'delete', '--yes');
    },
    end: async ({ code }) => {
      if (code !== 0 || wanted.more?.['bootstrap'] !== undefined) return;
      await Promise.all(containers.map(({ ended }) => ended));
      await place.untilDeleted();
      await edit(life, {});
    },
  };
}

export const REQUESTS: Actions = {
  switchover: {
    requests: ['switchover'],
    runsAs: 'switchover',
    prepare: ({ life, target }) => ({ begin: () => edit(life, { primary: target }) }),
  },
  promote: {
    requests: ['promote'],
    prepare: (turn) => typing('promote', turn.target, '--yes', ...WAIT)(turn),
  },
  update: {
    requests: ['update'],
    runsAs: 'update',
    prepare: ({ life }) => ({ begin: () => update(life) }),
  },
  repair: { requests: ['repair'], prepare: prepareRepair },
  'repair-stopped': { requests: ['repair'], prepare: prepareRepairOfStopped },
  'rotate-key': KEY_ROTATION,
  restart: { requests: ['restart'], runsAs: 'restart', prepare: typing('restart', ...WAIT) },
  reclone: {
    requests: ['reclone'],
    runsAs: 'reclone',
    prepare: (turn) => typing('reclone', turn.standby, '--replace-data', '--yes')(turn),
  },
  move: { requests: ['move'], prepare: prepareMove },
  backup: { requests: ['backup'], runsAs: 'backup', prepare: typing('backup', ...WAIT) },
  drill: { requests: ['drill'], runsAs: 'drill', prepare: typing('drill', ...WAIT) },
  load: {
    requests: ['load'],
    runsAs: 'load',
    loads: true,
    prepare: async ({ life }) => load(life, await prepareSlowDump(life)),
  },
  'file-load': {
    requests: ['fileLoad'],
    runsAs: 'fileLoad',
    loads: true,
    prepare: async ({ life }) => load(life, await prepareSlowFile(life)),
  },
  restore: {
    requests: ['restore'],
    runsAs: 'restore',
    failsOnlyWith: 'because the primary failed',
    prepare: restore,
  },
  restored: {
    runsAs: 'restore',
    prepare: async (turn) => {
      const { begin, end } = restore(turn);
      const result = await begin();
      return { begin: () => Promise.resolve(result), end };
    },
  },
  pause: {
    requests: ['pause'],
    runsAs: 'pause',
    prepare: ({ life }) => ({
      begin: () => command(life, 'pause'),
      end: () => life.place.type('resume', CLUSTER),
    }),
  },
  fence: {
    requests: ['fence'],
    prepare: ({ life, standby }) => ({
      begin: () => command(life, 'fence', standby, '--yes'),
      end: () => command(life, 'unfence', standby),
    }),
  },
  delete: { requests: ['deletion'], runsAs: 'deletion', prepare: prepareDeletion },
};
