/**
 * Daily, weekly and monthly retention. A tier keeps the first backup of a period, so its choice is final
 * as soon as that backup exists. Periods without a backup do not count, so that an outage expires nothing.
 */
import { type DatedBackup } from '../../model/protocol/off-site-report';
import { type OffSiteRetentionSpec } from '../../model/types/off-site';

export const DAY_MS = 86_400_000;

const dayOf = (date: Date): string => date.toISOString().slice(0, 10);

const PERIODS = {
  monthly: (date: Date) => dayOf(date).slice(0, 7),
  weekly: (date: Date) =>
    `the week of ${dayOf(new Date(date.getTime() - ((date.getUTCDay() + 6) % 7) * DAY_MS))}`,
  daily: dayOf,
};

export const TIERS = ['monthly', 'weekly', 'daily'] as const;

export const hasTiers = (rules: OffSiteRetentionSpec): boolean =>
  TIERS.some((tier) => rules[tier] !== undefined);

/** Returns the reason for each backup that a tier needs, by ID. `backups` must be restorable. */
export function selectTierBackups(
  backups: readonly DatedBackup[],
  rules: OffSiteRetentionSpec,
): ReadonlyMap<string, string> {
  if (!hasTiers(rules)) return new Map();
  const chains = listCompleteChains(backups);
  const reasons = fillTiers(
    backups.filter(({ id }) => chains.has(id)),
    rules,
  );
  const ancestors = [...reasons.keys()].flatMap((id) =>
    (chains.get(id) ?? []).map((each) => [each, `required by incremental backup ${id}`] as const),
  );
  return new Map([...ancestors, ...reasons]);
}

function fillTiers(
  backups: readonly DatedBackup[],
  rules: OffSiteRetentionSpec,
): ReadonlyMap<string, string> {
  const reasons = new Map<string, string>();
  for (const noun of ['backup', 'dump']) {
    const candidates = backups
      .filter(({ method }) => (method === 'dump') === (noun === 'dump'))
      .toSorted((a, b) => Date.parse(b.startedAt) - Date.parse(a.startedAt));
    for (const tier of TIERS.toReversed()) {
      const firsts = new Map(
        candidates.map(({ id, startedAt }) => [PERIODS[tier](new Date(startedAt)), id]),
      );
      for (const [period, id] of [...firsts].slice(0, rules[tier] ?? 0)) {
        reasons.set(id, `${tier} ${noun} for ${period}`);
      }
    }
  }
  return reasons;
}

/** Returns the ancestors of each backup that has all of them. */
export function listCompleteChains(
  backups: readonly DatedBackup[],
): ReadonlyMap<string, readonly string[]> {
  const parents = new Map(backups.map(({ id, parent }) => [id, parent]));
  return new Map(
    backups.flatMap(({ id, parent }) => {
      const chain = new Set<string>();
      let next: string | null | undefined = parent;
      for (; next != null && !chain.has(next); next = parents.get(next)) chain.add(next);
      return next === null ? [[id, [...chain]] as const] : [];
    }),
  );
}
