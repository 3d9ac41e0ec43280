/** What the status offers to restore. A refusal of such a target fails the life. */
import { compareLsn } from '../../../src/core/postgres/lsn';
import { type RecoveryWindowReport } from '../../../src/core/model/types/archive';
import { Difference, type Life } from '../life';
import { type Typed } from '../place/place';

/** Unless backups are damaged or expire by count, every target of a life must stay restorable. */
export const keepsEverything = ({ layout, model }: Life): boolean =>
  layout?.retention.startsWith('keep') !== true && model.isDamaged !== true;

export const windowOf = ({ place }: Life, server: string): RecoveryWindowReport | null =>
  place.status()?.servers.find(({ name }) => name === server)?.archive?.recoveryWindow ?? null;

/** Whether the server's recovery window includes a position in the current timeline's history. */
export function isInWindow(life: Life, server: string, lsn: string): boolean {
  const window = windowOf(life, server);
  if (window?.points == null || window.because !== null) return false;
  const { earliest, latest } = window.points;
  return compareLsn(earliest.lsn, lsn) <= 0 && compareLsn(lsn, latest.lsn) <= 0;
}

/** Whether the newest backup began before a position and ended after it. This only guides the search. */
export function isWithinBackup({ place }: Life, lsn: string): boolean {
  const wal = place.status()?.backups.at(-1)?.wal;
  return wal != null && compareLsn(wal.startLsn, lsn) < 0 && compareLsn(lsn, wal.stopLsn) < 0;
}

export interface Offer {
  readonly server: string;
  /** The target, or null if it is not in the current timeline's history. */
  readonly lsn: string | null;
  /** Whether the server's recovery window does not apply to this restore. */
  readonly mayRefuse?: (() => boolean) | undefined;
  /** Whether the target is reachable whatever the recovery window says. */
  readonly isPromised?: () => boolean;
  /** Throws if the output of the successful command is wrong. */
  readonly check?: ((text: string) => void) | undefined;
}

/** Retention can expire the target while the command runs. */
function hasExpired(life: Life, { server, lsn }: Offer): boolean {
  const earliest = windowOf(life, server)?.points?.earliest.lsn ?? '0/0';
  return !keepsEverything(life) && lsn !== null && compareLsn(lsn, earliest) < 0;
}

/** Runs a restore, and returns whether it succeeded. Throws if an offered target is refused. */
export async function restoreIfOffered(
  life: Life,
  { server, lsn, mayRefuse, isPromised, check }: Offer,
  restore: () => Promise<Typed>,
): Promise<boolean> {
  const isOffered = keepsEverything(life) || (lsn !== null && isInWindow(life, server, lsn));
  if (life.model.isDamaged === true) life.reached.add('a restore after damage');
  const { code, text } = await restore();
  if (code === 0) {
    check?.(text);
    return true;
  }
  const isDue = isOffered && !hasExpired(life, { server, lsn }) && mayRefuse?.() !== true;
  if (isDue || isPromised?.() === true) {
    throw new Difference(`an offered target was refused:\n${text}`);
  }
  life.say(`refused, and not offered: ${text}`);
  life.reached.add('a refusal of a target that was not offered');
  return false;
}
