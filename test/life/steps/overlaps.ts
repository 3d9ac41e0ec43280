/**
 * Starts a second operation or a fault at a random moment of a first operation, while a client writes.
 * Each command must end with a result, and no acknowledged row may be lost without a report.
 */
import { setTimeout as pause } from 'node:timers/promises';
import { type OperationKind, type RequestKind } from '../../../src/core/operations/kinds';
import { type ClusterStatus } from '../../../src/core/status';
import { type Random } from '../../sim/kernel/random';
import { AcknowledgedRows } from '../checks/acknowledged';
import { Difference, document, WAIT, type Life, type Wanted } from '../life';
import { CLUSTER, type Typed } from '../place/place';
import { untilWell } from '../settle';
import { checkSlowDump, prepareSlowDump, SLOW_DATABASE } from './slow-dump';
import { ordinarily, type Verb } from './verb';

interface Action {
  /** The row of the table of conflicts. Absent for a fault. */
  readonly request?: RequestKind;
  /** The column under which the action runs. Absent if it ends at once. */
  readonly runsAs?: OperationKind;
  readonly begin: (life: Life, random: Random, dump: string) => Promise<Typed>;
  /** Ends the state that the action leaves behind. */
  readonly end?: (life: Life) => Promise<unknown>;
}

const MAX_DELAY_MS = 2500;
const DONE: Typed = { code: 0, text: '' };

async function command(life: Life, verb: string, ...words: readonly string[]): Promise<Typed> {
  life.say(`pgswarm ${verb} ${words.join(' ')}`);
  return await life.place.type(verb, CLUSTER, ...words);
}

async function edit(life: Life, changes: Partial<Wanted>): Promise<Typed> {
  life.say(`pgswarm apply: ${JSON.stringify(changes)}`);
  life.wanted = { ...life.wanted, ...changes };
  return await life.place.apply(document(life.wanted));
}

async function kill(life: Life, server: string): Promise<Typed> {
  life.say(`killing the container of ${server}`);
  await life.place.swarm.container(server).kill();
  return DONE;
}

const ACTIONS: Readonly<Record<string, Action>> = {
  switchover: {
    request: 'switchover',
    runsAs: 'switchover',
    begin: (life, random) => edit(life, { primary: random.pick(life.standbys) }),
  },
  update: {
    request: 'update',
    runsAs: 'update',
    begin: (life) => edit(life, { openFiles: (life.wanted.openFiles ?? 65_536) + 1 }),
  },
  restart: {
    request: 'restart',
    runsAs: 'restart',
    begin: (life) => command(life, 'restart', ...WAIT),
  },
  reclone: {
    request: 'reclone',
    runsAs: 'reclone',
    begin: (life, random) =>
      command(life, 'reclone', random.pick(life.standbys), '--replace-data', '--yes'),
  },
  backup: {
    request: 'backup',
    runsAs: 'backup',
    begin: (life) => command(life, 'backup', ...WAIT),
  },
  drill: { request: 'drill', runsAs: 'drill', begin: (life) => command(life, 'drill', ...WAIT) },
  load: {
    request: 'load',
    runsAs: 'load',
    begin: (life, _, dump) =>
      command(life, 'load', dump, '--database', SLOW_DATABASE, '--replace', '--yes', ...WAIT),
  },
  pause: {
    request: 'pause',
    begin: (life) => command(life, 'pause'),
    end: (life) => life.type('resume', CLUSTER),
  },
  fence: {
    request: 'fence',
    begin: (life, random) => command(life, 'fence', random.pick(life.standbys), '--yes'),
    end: async (life) => {
      for (const server of life.wanted.servers) await life.type('unfence', CLUSTER, server);
    },
  },
  'kill-standby': { begin: (life, random) => kill(life, random.pick(life.standbys)) },
  'kill-primary': { begin: (life) => kill(life, life.primary) },
  'new-leader': {
    begin: async (life) => {
      life.say('replacing the operator leader');
      await life.place.replaceLeader();
      return DONE;
    },
  },
};

const LONG_ACTIONS = Object.keys(ACTIONS).filter((name) => ACTIONS[name]!.runsAs !== undefined);

const listRunning = (status: ClusterStatus | null): readonly OperationKind[] =>
  (status?.operations ?? []).flatMap(({ kind, state }) => (state === 'running' ? [kind] : []));

function checkResult(life: Life, name: string, { code, text }: Typed): void {
  life.say(`${name} exited with ${code}${code === 0 ? '' : `: ${text.trim().split('\n').at(-1)}`}`);
  if (code > 1 || /timed out/i.test(text)) {
    throw new Difference(`${name} did not end with a result:\n${text}`);
  }
}

async function overlap(
  life: Life,
  random: Random,
  names: readonly [string, string],
): Promise<void> {
  const [first, second] = names.map((name) => ACTIONS[name]!) as [Action, Action];
  const dump = names.includes('load') ? await prepareSlowDump(life) : '';
  await life.apply({});
  const rows = await AcknowledgedRows.start(life);
  try {
    await life.place.sessions.close();
    const begun = { hasFailed: false };
    const firstResult = first.begin(life, random, dump).then((result) => {
      begun.hasFailed = result.code !== 0;
      return result;
    });
    await life.place.untilStatus(
      (status) => begun.hasFailed || listRunning(status).includes(first.runsAs!),
    );
    if (random.chance(0.5)) await pause(random.integer(0, MAX_DELAY_MS));
    for (const kind of listRunning(life.place.status())) {
      life.covered.add(`${second.request ?? names[1]} during ${kind}`);
    }
    checkResult(life, names[1], await second.begin(life, random, dump));
    await pause(random.integer(0, MAX_DELAY_MS));
    await second.end?.(life);
    checkResult(life, names[0], await firstResult);
    await life.until('every operation to end', ({ operations = [] }) =>
      operations.every(({ kind, state }) => kind === 'switchover' && state === 'waiting'),
    );
    await untilWell(life);
  } finally {
    await rows.stop();
  }
  await life.place.sessions.close();
  await rows.check();
  if (dump !== '') await checkSlowDump(life);
}

/** Random pairs run as `overlap`. Each pair also has a name, such as `load+switchover`. */
export const OVERLAPS: Readonly<Record<string, Verb>> = {
  overlap: {
    weight: ordinarily(3),
    act: (life, random) =>
      overlap(life, random, [random.pick(LONG_ACTIONS), random.pick(Object.keys(ACTIONS))]),
  },
  ...Object.fromEntries(
    LONG_ACTIONS.flatMap((first) =>
      Object.keys(ACTIONS).map((second): [string, Verb] => [
        `${first}+${second}`,
        { weight: () => 0, act: (life, random) => overlap(life, random, [first, second]) },
      ]),
    ),
  ),
};
