/**
 * Chooses the layout and the steps of a life in a hunt. A fault usually needs several particular steps,
 * which are much more likely to meet among a few related ones, so each life has a theme.
 */
import { Random } from '../sim/kernel/random';
import { drawLayout, type Layout } from './layout';
import { type Model } from './model/model';
import { nextStep, VERBS, type Step } from './steps/verbs';

interface Theme {
  readonly suits: (layout: Layout) => boolean;
  /** Each round of a life has `traffic`, and then one step from each of these sets. */
  readonly stages: readonly (readonly string[])[];
}

const expiresNothing = ({ retention }: Layout): boolean => !retention.startsWith('keep');
const BACKUPS = ['backup', 'increment'];
const SAMPLES = ['sample-preview', 'sample-dump', 'sample-cluster', 'sample-in-place'];
const CHECKS = ['verify', ...SAMPLES];

const THEMES = {
  chains: {
    // The PostgreSQL 17 of these tests is too old for incremental backups.
    suits: (layout) =>
      layout.summarizesWal &&
      layout.version === 18 &&
      layout.servers === 2 &&
      expiresNothing(layout),
    stages: [['full', 'extend'], ['rewind', 'switchover'], ['increment', 'extend'], ['verify']],
  },
  retention: {
    // These policies depend on the time, and no other server can replace a deleted backup.
    suits: ({ retention, store, servers }) =>
      servers === 1 && (store === 'tiers' || retention === 'max-age'),
    stages: [
      ['full', 'backup'],
      ['clock', 'server-clock', 'damage-backup'],
      ['clone', 'sample-cluster'],
    ],
  },
  timelines: {
    suits: (layout) => layout.servers > 1 && expiresNothing(layout),
    stages: [
      [
        'rewind',
        'restore',
        'switchover',
        'failover',
        'kill-writing',
        'roll',
        'renew',
        'promote-by-hand',
        'promote-unseen',
        'force-unseen',
        'start-by-hand',
        'force-started',
        'force-diverged',
        'force-half-rewound',
        'force-inconsistent',
        'boundary-failover',
        'boundary-reconnect',
      ],
      [...CHECKS, 'abandoned'],
    ],
  },
  targets: {
    // With two servers, the standby that takes the backups is the one whose clock is wrong.
    suits: (layout) => layout.servers === 2 && expiresNothing(layout),
    stages: [
      ['failover', 'switchover'],
      ['wrong-clock', 'rewind'],
      ['blocked-backup', 'backup', 'full'],
      SAMPLES,
      SAMPLES,
      SAMPLES,
    ],
  },
  drops: {
    suits: (layout) => layout.servers < 3 && expiresNothing(layout),
    stages: [
      ['reshape', 'drop'],
      ['full', 'failover', 'switchover'],
      ['drop'],
      ['full', 'reshape', 'failover'],
      ['before-drop'],
      ['reshape', 'backup', 'failover'],
      ['before-drop'],
    ],
  },
  damage: {
    suits: ({ servers }) => servers < 3,
    stages: [
      [...BACKUPS, 'full', 'switch', 'fill'],
      [
        'unstartable',
        'lose-wal',
        'lose-tail',
        'lose-data',
        'half-rewound',
        'failed-promotion',
        'emptied-failover',
        'damage-wal',
        'damage-backup',
        'kill-writing',
        'kill-unmarked',
        'latest',
      ],
      [...CHECKS, 'clone'],
    ],
  },
  store: {
    suits: ({ store, servers }) => store === 'plain' && servers < 3,
    stages: [
      [...BACKUPS, 'switch'],
      ['rekey', 'expire', 'refuse-delete', 'failover', 'restore'],
      ['sample-store'],
    ],
  },
  dumps: {
    suits: ({ servers }) => servers < 3,
    stages: [['reload'], ['switchover', 'restore', 'clock'], CHECKS],
  },
  upgrades: {
    suits: ({ version, store, servers }) => version === 17 && store !== 'none' && servers < 3,
    stages: [
      ['backup', 'switch'],
      ['upgrade', 'rekey', 'clock', 'server-clock'],
      [...SAMPLES, 'sample-store'],
    ],
  },
} as const satisfies Readonly<Record<string, Theme>>;

/** A `mixed` life has any layout, and a random half of the steps in any order. */
export const THEME_NAMES = [...(Object.keys(THEMES) as (keyof typeof THEMES)[]), 'mixed'] as const;
export type ThemeName = (typeof THEME_NAMES)[number];

/** Consecutive seeds take the themes in turn. */
export function themeOf(seed: number, name?: string): ThemeName {
  if (name === undefined) return THEME_NAMES[seed % THEME_NAMES.length]!;
  const theme = THEME_NAMES.find((each) => each === name);
  if (theme !== undefined) return theme;
  throw new Error(`invalid theme "${name}": expected one of ${THEME_NAMES.join(', ')}`);
}

export function drawLayoutFor(theme: ThemeName, seed: number): Layout {
  const random = new Random(seed).fork('theme');
  let layout = drawLayout(seed);
  if (theme === 'mixed') return layout;
  while (!THEMES[theme].suits(layout)) layout = drawLayout(random.integer(0, 2 ** 31));
  return layout;
}

const NEEDS: Readonly<Record<string, (layout: Layout) => boolean>> = {
  switchover: ({ servers }) => servers > 1,
  'blocked-backup': ({ servers }) => servers > 1,
  'wrong-clock': ({ servers }) => servers > 1,
  'promote-by-hand': ({ servers }) => servers > 1,
  // These steps promote both standbys.
  'promote-unseen': ({ servers, isDelayed }) => servers === 3 && !isDelayed,
  'force-unseen': ({ servers, isDelayed }) => servers === 3 && !isDelayed,
  'force-diverged': ({ servers, isDelayed }) => servers === 3 && !isDelayed,
  'force-half-rewound': ({ servers, isDelayed }) => servers > 1 && !isDelayed,
  'force-inconsistent': ({ servers, isDelayed }) => servers > 1 && !isDelayed,
  // These steps need a commit or an update while a possibly synchronous standby is down.
  failover: ({ servers, durability }) => servers > 1 && durability !== 'required',
  'start-by-hand': ({ servers, durability }) => servers > 1 && durability !== 'required',
  'force-started': ({ servers, durability, isDelayed }) =>
    servers > 1 && !isDelayed && durability !== 'required',
  roll: ({ durability }) => durability !== 'required',
  rekey: ({ store, durability }) => store === 'plain' && durability !== 'required',
  // These steps promote a standby that has stopped receiving WAL.
  'emptied-failover': ({ servers, durability }) => servers > 1 && durability === 'asynchronous',
  'boundary-failover': ({ servers, durability, isDelayed }) =>
    servers > 1 && !isDelayed && durability === 'asynchronous',
  'boundary-reconnect': ({ servers, isDelayed }) => servers > 1 && !isDelayed,
  'failed-promotion': ({ servers, durability }) => servers === 2 && durability === 'required',
  relocate: ({ servers }) => servers === 1,
  upgrade: ({ version }) => version === 17,
};

const ENDINGS = ['accept', 'undo', 'repair', 'latest', 'restore'];
const MIXED_ALWAYS = ['commit', 'switch', 'abandoned', ...ENDINGS];
const MIXED_SOMETIMES = [
  ...['traffic', 'fill', 'checkpoint', ...BACKUPS, 'reload', 'preview', 'clone', ...CHECKS],
  ...['kill', 'kill-writing', 'unstartable', 'switchover', 'failover', 'upgrade'],
  ...[
    'damage-wal',
    'damage-backup',
    'clock',
    'server-clock',
    'relocate',
    'wrong-clock',
    'blocked-backup',
  ],
];

export interface Hunt {
  readonly theme: ThemeName;
  readonly layout: Layout;
  /** The steps that are never drawn. */
  readonly without: readonly string[];
}

/** Returns the sets of steps from which a life draws in turn. */
export function listStages(
  { theme, layout, without }: Hunt,
  seed: number,
): readonly (readonly string[])[] {
  const random = new Random(seed).fork('verbs');
  const stages =
    theme === 'mixed'
      ? [[...MIXED_ALWAYS, ...MIXED_SOMETIMES.filter(() => random.chance(0.5))]]
      : [['traffic'], ...THEMES[theme].stages];
  return stages.map((verbs) =>
    verbs.filter((verb) => !without.includes(verb) && (NEEDS[verb]?.(layout) ?? true)),
  );
}

/** A stage is sometimes skipped, so that any step can follow any other. */
const SKIP_CHANCE = 0.1;

export function* drawSteps(
  hunt: Hunt,
  seed: number,
  life: { readonly model: Model },
): Generator<Step, never> {
  const random = new Random(seed);
  const stages = listStages(hunt, seed);
  const isInterrupted = (): boolean =>
    life.model.restored !== null || life.model.unstartable !== undefined;
  for (let turn = 0; ; turn += 1) {
    const verbs = stages[turn % stages.length]!.filter(
      (verb) => VERBS[verb]!.weight(life.model) > 0,
    );
    if (verbs.length === 0 || random.chance(SKIP_CHANCE)) continue;
    yield nextStep(verbs, life.model, random);
    if (hunt.theme === 'mixed') continue;
    while (isInterrupted()) yield nextStep(ENDINGS, life.model, random);
  }
}
