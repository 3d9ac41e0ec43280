/** Draws the configuration of a life in a hunt. */
import { Random } from '../sim/kernel/random';
import { ASYNCHRONOUS, type Wanted } from './life';
import { BUCKET } from './place/bucket';
import { offSiteSecret } from './place/secrets';

export interface Layout {
  readonly servers: number;
  readonly version: 17 | 18;
  /** `default` omits `replication.synchronous`. */
  readonly durability: 'default' | 'asynchronous' | 'preferred' | 'required';
  /** Whether the third server applies its WAL with a delay. */
  readonly isDelayed: boolean;
  readonly retention: 'none' | 'keep-1' | 'keep-2' | 'max-age';
  readonly store: 'none' | 'plain' | 'tiers';
  readonly summarizesWal: boolean;
}

export function drawLayout(seed: number): Layout {
  const random = new Random(seed).fork('layout');
  // Each server costs CPU time, and a single one has no other copy that could hide a fault.
  const servers = random.pick([1, 1, 2, 2, 3]);
  const durability = random.pick(['default', 'asynchronous', 'preferred', 'required'] as const);
  const store = random.pick(['none', 'plain', 'tiers'] as const);
  // A tier matters only if the other rules expire backups.
  const expiring = ['keep-1', 'keep-2'] as const;
  return {
    servers,
    version: random.pick([17, 18, 18] as const),
    durability: servers === 1 && durability !== 'asynchronous' ? 'default' : durability,
    isDelayed: random.chance(0.5) && servers === 3,
    retention: random.pick(
      store === 'tiers' ? expiring : (['none', 'none', 'max-age', 'max-age', ...expiring] as const),
    ),
    store,
    summarizesWal: random.chance(0.7),
  };
}

const LAYOUT_TEXT =
  /^([123]),(17|18),(default|asynchronous|preferred|required),(none|keep-[12]|max-age),(none|plain|tiers)(,summaries)?(,delayed)?$/;

export const layoutText = (layout: Layout): string =>
  [
    ...[layout.servers, layout.version, layout.durability, layout.retention, layout.store],
    ...(layout.summarizesWal ? ['summaries'] : []),
    ...(layout.isDelayed ? ['delayed'] : []),
  ].join();

/** Accepts a seed, or the result of `layoutText`, whose meaning does not depend on the draw. */
export function parseLayout(text: string): Layout {
  if (/^\d+$/.test(text)) return drawLayout(Number(text));
  const match = LAYOUT_TEXT.exec(text);
  if (match === null) {
    throw new Error(`invalid layout "${text}": expected a seed or ${LAYOUT_TEXT.source}`);
  }
  const [, servers, version, durability, retention, store, summaries, delayed] = match;
  return {
    ...{ servers: Number(servers), version: Number(version), durability, retention, store },
    ...{ summarizesWal: summaries !== undefined, isDelayed: delayed !== undefined },
  } as Layout;
}

/** Layouts share a template if they differ only in settings that a life can apply quickly. */
export const templateLayoutOf = (layout: Layout): Layout => ({
  ...layout,
  ...{ durability: 'asynchronous', retention: 'none', summarizesWal: true },
  store: layout.store === 'none' ? 'none' : 'plain',
});

const RETENTION = {
  none: null,
  'keep-1': { keep: 1 },
  'keep-2': { keep: 2 },
  'max-age': { maxAge: '30d' },
} as const;

const REPLICATION = {
  default: {},
  asynchronous: ASYNCHRONOUS,
  preferred: { replication: { synchronous: { number: 1, durability: 'preferred' } } },
  required: { replication: { synchronous: { number: 1, durability: 'required' } } },
} as const;

export function wantedOf(layout: Layout): Wanted {
  const { servers, version, durability, isDelayed, store, summarizesWal } = layout;
  const retention = RETENTION[layout.retention];
  const tiers = { secret: offSiteSecret([1]), s3: BUCKET, retention: { monthly: 12 } };
  return {
    primary: 'pg1',
    servers: ['pg1', 'pg2', 'pg3'].slice(0, servers),
    version,
    parameters: {
      shared_buffers: '16MB',
      max_connections: 40,
      // Only steps may commit transactions, so that recovery targets are exact.
      autovacuum: 'off',
      summarize_wal: summarizesWal ? 'on' : 'off',
      // Temporary servers recover differently if they have libraries.
      ...(version === 18 ? { shared_preload_libraries: 'pg_stat_statements' } : {}),
    },
    ...(store === 'none' ? {} : { keys: [1] }),
    ...(isDelayed ? { serverFields: { pg3: { applyDelay: '2s' } } } : {}),
    more: {
      ...REPLICATION[durability],
      ...(retention === null ? {} : { backup: { retention } }),
      ...(store === 'tiers' ? { archive: { remote: tiers } } : {}),
    },
  };
}
