/** What the status offers to restore. A refusal of such a target fails the life. */
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type RecoveryWindowReport } from '../../../src/core/archive/types';
import { Difference, type Life } from '../life';
import { type Typed } from '../place/place';

/** Without a retention policy or damage, every target of a life must stay restorable. */
export const keepsEverything = ({ layout, model }: Life): boolean =>
  (layout?.retention ?? 'none') === 'none' && model.isDamaged !== true;

export const windowOf = ({ place }: Life, server: string): RecoveryWindowReport | null =>
  place.status()?.servers.find(({ name }) => name === server)?.archive?.recoveryWindow ?? null;

/** Whether the server's recovery window includes a position in the current timeline's history. */
export function isInWindow(life: Life, server: string, lsn: string): boolean {
  const window = windowOf(life, server);
  if (window?.points == null || window.because !== null) return false;
  const { earliest, latest } = window.points;
  return compareLsn(earliest.lsn, lsn) <= 0 && compareLsn(lsn, latest.lsn) <= 0;
}

export interface Offer {
  readonly server: string;
  /** The target, or null if it is not in the current timeline's history. */
  readonly lsn: string | null;
}

/** Runs a restore, and returns whether it succeeded. Throws if an offered target is refused. */
export async function restoreIfOffered(
  life: Life,
  { server, lsn }: Offer,
  restore: () => Promise<Typed>,
): Promise<boolean> {
  const isOffered = keepsEverything(life) || (lsn !== null && isInWindow(life, server, lsn));
  if (life.model.isDamaged === true) life.reached.add('a restore after damage');
  const { code, text } = await restore();
  if (code === 0) return true;
  // Retention can expire the target while the command runs.
  const earliest = windowOf(life, server)?.points?.earliest.lsn ?? '0/0';
  const hasExpired = !keepsEverything(life) && lsn !== null && compareLsn(lsn, earliest) < 0;
  if (isOffered && !hasExpired) throw new Difference(`an offered target was refused:\n${text}`);
  life.say(`refused, and not offered: ${text}`);
  life.reached.add('a refusal of a target that was not offered');
  return false;
}
