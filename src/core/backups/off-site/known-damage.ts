/**
 * Remembers damaged off-site objects in the state record. Any server can find one while it downloads
 * for a restore, a preview or a load, but only the uploader can repair or report it. A listing does not
 * reveal such damage, so a new uploader needs the list too.
 */
import { type ClusterView } from '../../model/situation';
import { type ClusterState } from '../../model/state';
import { type KnownOffSiteDamage } from '../../model/types/off-site';
import {
  type DrillCorruptionReport,
  type OffSiteStoreReport,
} from '../../model/protocol/off-site-report';

const NO_DAMAGE: KnownOffSiteDamage = { parts: [], reports: [] };

export const MAX_KNOWN_PARTS = 100;
/** More than the number of servers, each of which repeats its last report. */
const MAX_REPORTS = 20;

/** Returns the objects that the uploader must download. It does so again whenever the ID changes. */
export function listSuspectParts({
  offSiteFinding: finding,
  offSiteDamage: known,
}: ClusterState): DrillCorruptionReport | undefined {
  const parts = finding?.damage?.parts ?? [];
  if (known === null) return finding === null ? undefined : { id: finding.id, parts };
  const id = `${finding?.id ?? ''}+${known.reports.at(-1) ?? ''}`;
  return { id, parts: [...new Set([...parts, ...known.parts])] };
}

/** Returns null if the record is up to date. */
export function updateKnownDamage(
  { state, servers }: ClusterView,
  store: OffSiteStoreReport | null,
): KnownOffSiteDamage | null {
  const { parts, reports, unchecked, ...rest } = state.offSiteDamage ?? NO_DAMAGE;
  const found = servers
    .flatMap(({ report }) => report?.offSiteDamage ?? [])
    .find(({ id }) => !reports.includes(id));
  if (found !== undefined) {
    const dump = store?.earlier?.backups.find(({ id }) => id === found.dump)?.id;
    const others = (rest.earlierDumps ?? []).filter((id) => id !== dump);
    return {
      ...(dump === undefined ? rest : { earlierDumps: [...others, dump].slice(-MAX_REPORTS) }),
      parts: [...new Set([...parts, ...found.parts])].slice(-MAX_KNOWN_PARTS),
      reports: [...reports, found.id].slice(-Math.max(MAX_REPORTS, servers.length)),
      unchecked: found.message,
    };
  }
  const confirmed = store?.damagedParts;
  if (confirmed === undefined || store?.checkedDrill !== listSuspectParts(state)?.id) return null;
  const isSame = unchecked === undefined && confirmed.join() === parts.join();
  return isSame ? null : { ...rest, parts: confirmed, reports };
}

export const isDamagedEarlierDump = ({ offSiteDamage }: ClusterState, id: string): boolean =>
  offSiteDamage?.earlierDumps?.includes(id) === true;

/** Records that the dump has been loaded, and is therefore intact. */
export function clearDumpDamage(state: ClusterState, id: string): ClusterState {
  const { offSiteDamage: known } = state;
  if (known?.earlierDumps === undefined) return state;
  const earlierDumps = known.earlierDumps.filter((each) => each !== id);
  return { ...state, offSiteDamage: { ...known, earlierDumps } };
}
