/** Steps that affect servers, such as crashes, restarts and switchovers. */
import { type Random } from '../../sim/kernel/random';
import { eventually } from '../../support/eventually';
import { WAIT, type Life, type Wanted } from '../life';
import { CLUSTER, SERVERS } from '../place/place';
import { ordinarily, type Verb } from './verb';
import { WRITING } from './writes';
import { identityRecordName } from '../../../src/core/availability/recovery-files/identity';
import { checkInheritedPasswords } from './passwords';

const anyServer = (life: Life, random: Random): string => random.pick(life.wanted.servers);

async function crash(life: Life, random: Random): Promise<void> {
  const server = anyServer(life, random);
  life.say(`killing the postmaster of ${server}`);
  await life.place.sessions.close();
  // The lock file does not exist while PostgreSQL is stopped.
  const lock = '/var/lib/pgswarm/data/pgdata/postmaster.pid';
  // The process remains in /proc until the instance manager has reaped it.
  const kill = `[ ! -e ${lock} ] || { p=$(head -1 ${lock}); kill -9 $p; while [ -e /proc/$p ]; do sleep 0.05; done; }`;
  await life.place.swarm.container(server).run('sh', '-c', kill);
}

async function kill(life: Life, random: Random): Promise<void> {
  const server = anyServer(life, random);
  life.say(`killing the container of ${server}`);
  await life.place.sessions.close();
  await life.place.swarm.container(server).kill();
}

/** Stops a container gracefully and replaces it, as a node reboot does. */
async function replace(life: Life, random: Random): Promise<void> {
  const server = anyServer(life, random);
  life.say(`replacing the container of ${server}`);
  await life.place.sessions.close();
  const { ended } = life.place.swarm.container(server);
  life.place.swarm.restart(server);
  // A primary delays its exit until another server can take over.
  await ended;
}

async function restart(life: Life, random: Random): Promise<void> {
  const all = random.chance(0.3);
  await life.place.sessions.close();
  await life.type('restart', CLUSTER, ...(all ? [] : [anyServer(life, random)]), ...WAIT);
}

async function switchover(life: Life, random: Random): Promise<void> {
  const target = random.pick(
    life.standbys.filter((name) => life.wanted.serverFields?.[name]?.['applyDelay'] === undefined),
  );
  await life.place.sessions.close();
  if (target === life.wanted.primary) {
    await life.type('promote', CLUSTER, target, '--yes', ...WAIT);
  } else {
    await life.apply({ primary: target });
  }
}

/** Fences a standby temporarily while the primary continues to write. */
async function fence(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  await life.type('fence', CLUSTER, server, '--yes');
  for (let count = random.integer(1, 3); count > 0; count -= 1) {
    await random.pick([WRITING['write']!, WRITING['switch']!]).act(life, random);
  }
  await life.type('unfence', CLUSTER, server);
}

/** Deletes a standby's volumes and confirms the loss with `pgswarm reclone`. */
async function lose(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  life.say(`deleting the volumes of ${server}`);
  await life.place.swarm.loseVolumes(server);
  await eventually(() => {
    const conditions = life.place.status()?.conditions ?? [];
    const isSeen = conditions.some(({ reason }) => reason === 'VolumeMissing');
    return isSeen
      ? Promise.resolve()
      : Promise.reject(new Error(`the status does not report the missing volume of ${server}`));
  });
  await life.type('reclone', CLUSTER, server, '--yes');
}

/** Replaces a standby's existing data with a new clone. */
async function renew(life: Life, random: Random): Promise<void> {
  const server = random.pick(life.standbys);
  const copy = (): string | undefined =>
    life.place.reportsSince(0).find((report) => report.server === server)?.reclonedFor;
  const before = copy();
  await life.place.sessions.close();
  await life.type('reclone', CLUSTER, server, '--replace-data', '--yes');
  await eventually(() =>
    copy() === before
      ? Promise.reject(new Error(`${server} has not been recloned`))
      : Promise.resolve(),
  );
}

/** Adds or removes a server. A removed server keeps its volumes. */
async function scale(life: Life, random: Random): Promise<void> {
  const { servers } = life.wanted;
  const absent = SERVERS.filter((server) => !servers.includes(server));
  const [added] = absent;
  const leaving = life.standbys.filter((server) => server !== life.wanted.primary);
  if (added !== undefined && (servers.length < 3 || random.chance(0.5))) {
    await life.apply({ servers: [...servers, added] });
  } else {
    const gone = random.pick(leaving);
    await life.apply({ servers: servers.filter((server) => server !== gone) });
  }
}

/** Covers parameters that need a reload, a restart, or restarts in a particular order. */
export const SETTINGS: Readonly<Record<string, readonly (string | number)[]>> = {
  max_connections: [30, 40, 60],
  work_mem: ['1MB', '8MB'],
  hot_standby_feedback: ['on', 'off'],
  wal_compression: ['on', 'off'],
  max_prepared_transactions: [4, 8],
  summarize_wal: ['on', 'off'],
};

async function configure(life: Life, random: Random): Promise<void> {
  const name = random.pick(Object.keys(SETTINGS));
  const value = random.pick(SETTINGS[name]!);
  await life.place.sessions.close();
  await life.apply({ parameters: { ...life.wanted.parameters, [name]: value } });
}

/** Applies a change that replaces every container, with a switchover there and back. */
export async function rollOut(life: Life, changes: Partial<Wanted>): Promise<void> {
  const containers = life.wanted.servers.map((server) => life.place.swarm.container(server));
  await life.place.sessions.close();
  await life.apply(changes);
  await life.until('every container to be replaced', () =>
    containers.every(({ isRunning }) => !isRunning),
  );
}

/** Deletes the cluster but not its volumes, and applies the same file again. */
async function recreate(life: Life, random: Random): Promise<void> {
  const { place, primary, wanted } = life;
  const containers = wanted.servers.map((server) => place.swarm.container(server));
  await place.sessions.close();
  await life.type('delete', CLUSTER, '--yes');
  await Promise.all(containers.map(({ ended }) => ended));
  // Without the identity record, as in a new Swarm, only the data shows the password rotations.
  const identity = await place.store.read(identityRecordName(CLUSTER));
  if (identity === null) throw new Error('the deletion did not store the identity');
  if (random.chance(0.5)) await place.store.remove(identity);
  await life.apply({ primary });
  await checkInheritedPasswords(life);
}

export const SERVING: Readonly<Record<string, Verb>> = {
  switchover: { weight: ordinarily(3), act: switchover },
  crash: { weight: () => 2, act: crash },
  kill: { weight: () => 2, act: kill },
  replace: { weight: ordinarily(1), act: replace },
  restart: { weight: ordinarily(2), act: restart },
  fence: { weight: ordinarily(2), act: fence },
  renew: { weight: ordinarily(1), act: renew },
  lose: { weight: ordinarily(1), act: lose },
  scale: { weight: ordinarily(1), act: scale },
  roll: {
    weight: ordinarily(1),
    act: (life) => rollOut(life, { openFiles: (life.wanted.openFiles ?? 65_536) + 1 }),
  },
  recreate: { weight: ordinarily(1), act: recreate },
  configure: { weight: ordinarily(1), act: configure },
};
