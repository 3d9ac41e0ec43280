/** The actions that happen to a cluster. */
import { setTimeout as pause } from 'node:timers/promises';
import { Difference, WAIT, type Life } from '../life';
import { CLUSTER, type Typed } from '../place/place';
import { DONE, type Actions, type Run, type Turn } from './action';

async function kill(life: Life, server: string): Promise<Typed> {
  life.say(`killing the container of ${server}`);
  await life.place.swarm.container(server).kill();
  return DONE;
}

async function prepareFailover({ life }: Turn): Promise<Run> {
  await life.until('automatic failover', ({ lease }) => (lease?.peers.length ?? 0) > 0);
  const down = { restart: (): void => undefined };
  return {
    begin: async () => {
      life.say(`taking down the node of ${life.primary}`);
      down.restart = await life.place.swarm.takeDown(life.primary);
      return DONE;
    },
    end: () => Promise.resolve().then(down.restart),
  };
}

/** Runs the command that `pgswarm resolve` recommends. */
async function followAdvice(life: Life): Promise<void> {
  const find = async (): Promise<string | undefined> => {
    const { text } = await life.place.type('resolve', CLUSTER);
    return /run: pgswarm (resolve .*)/.exec(text)?.[1];
  };
  const sinceMs = performance.now();
  await life.until('all servers to report', ({ operations }) => {
    const reports = life.place.reportsSince(sinceMs);
    const isHalted = operations.some(({ kind }) => kind === 'rollback');
    const ready = reports.filter(({ postgres, walEndLsn }) =>
      isHalted
        ? postgres.state === 'stopped' && walEndLsn !== undefined
        : ['primary', 'standby'].includes(postgres.state),
    );
    return ready.length === life.wanted.servers.length;
  });
  if (!life.place.status()!.operations.some(({ kind }) => kind === 'rollback')) return;
  const advice = await find();
  if (advice === undefined) throw new Difference(`no advice:\n${await life.statusText()}`);
  await life.type(...advice.split(' '), '--yes', ...WAIT);
}

/** The state record forgets a switchover. */
async function prepareRollback({ life, target }: Turn): Promise<Run> {
  const rollBack = await life.place.snapshotRecord();
  await life.apply({ primary: target });
  return {
    begin: async () => {
      life.say('rolling back the state record');
      await rollBack();
      return DONE;
    },
    end: () => followAdvice(life),
  };
}

const POLL_MS = 2;
const MAX_POLLS = 20_000;
/** Long enough for the primary to finish draining, and then for a few writes to the source. */
const STAGE_MS = 2000;

/** The operators fail just after the source was closed, and a user reopens the source. */
async function reopenSource({ place }: Life): Promise<Typed> {
  const query = (text: string): Promise<readonly unknown[]> =>
    place.sessions.query(place.outside!.socket, 'postgres', text);
  const isClosed = "select from pg_database where datname = 'app' and not datallowconn";
  for (let polls = 0; (await query(isClosed)).length === 0; polls += 1) {
    if (polls === MAX_POLLS) throw new Difference('the cutover did not close the source');
    await pause(POLL_MS);
  }
  await place.replaceLeader(async () => {
    await pause(STAGE_MS);
    await query('alter database app allow_connections true');
    await pause(STAGE_MS);
  });
  return DONE;
}

export const FAULTS: Actions = {
  'kill-standby': { prepare: ({ life, standby }) => ({ begin: () => kill(life, standby) }) },
  'kill-primary': {
    isLossy: true,
    prepare: ({ life }) => ({ begin: () => kill(life, life.primary) }),
  },
  // For a cluster, an update of the operators is a change of the leader.
  'new-leader': {
    requests: ['handover', 'operatorUpgrade'],
    prepare: ({ life }) => ({
      begin: async () => {
        life.say('replacing the operator leader');
        await life.place.replaceLeader();
        return DONE;
      },
    }),
  },
  'stop-primary': {
    requests: ['evacuation'],
    prepare: ({ life }) => ({
      begin: async () => {
        life.say(`stopping the container of ${life.primary}`);
        const { ended } = life.place.swarm.container(life.primary);
        life.place.swarm.restart(life.primary);
        await ended;
        return DONE;
      },
    }),
  },
  failover: { runsAs: 'failover', isLossy: true, prepare: prepareFailover },
  rollback: { runsAs: 'rollback', prepare: prepareRollback },
  'reopen-source': {
    needs: 'import',
    isFinal: true,
    prepare: ({ life }) => ({ begin: () => reopenSource(life) }),
  },
};
