/** Rules that warn about low disk space and report how pgswarm has responded. */
import { nonEmpty } from '../../base/objects';
import { describeVolumeSpace } from '../../model/disk-space';
import { isSlotCreatedOnPrimary } from '../../availability/replication/subscribers';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { formatSize } from '../../base/quantities';
import { serverArchiveLocation, serverDataLocation } from '../../model/spec/volumes';
import { type ServerView, type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';
import { findServersWithAbandonedSlots } from '../../availability/replication/abandoned-slots';
import { type Reason } from '../../base/reasons';
import { type VolumeSpace } from '../../model/types/storage';
import { type ConditionType } from '../../model/condition-result';

interface LowSpaceVolume {
  readonly server: ServerView;
  readonly space: VolumeSpace;
}

export const diskSpaceRules: readonly Rule[] = [
  filling({
    id: 'data-volume-filling',
    about:
      'A data volume is filling up. pgswarm first drops the replication slots for unreachable servers, and blocks writes if the volume becomes full.',
    type: 'DataVolume',
    // All servers use the same shared storage, so its disk space is reported only for the primary.
    getSpace: ({ name, report }, view) =>
      usesSharedStorage(view) && name !== view.state.primary ? null : (report?.dataVolume ?? null),
    describe: ({ server, space }, view) =>
      [
        `data volume ${serverDataLocation(view.spec, server.name)} on ${server.nodeName ?? 'its node'}: ${describeVolumeSpace(space)}`,
        ...findServersWithAbandonedSlots(view, server).map(
          (absentServer) => `WAL is no longer retained for the unreachable server ${absentServer}`,
        ),
        ...(space.stage === 'full' ? ['new transactions are read-only'] : []),
      ].join(', '),
  }),
  filling({
    id: 'docker-disk-filling',
    about: "Docker's own disk is filling up. Once it is full, the node cannot start containers.",
    type: 'DataVolume',
    reason: 'DockerDiskLow',
    getSpace: ({ report }) => report?.dockerDisk ?? null,
    describe: ({ server, space }) =>
      `Docker's root directory on ${server.nodeName ?? `the node of ${server.name}`}: ${describeVolumeSpace(space)}`,
  }),
  filling({
    id: 'archive-volume-filling',
    about: 'An archive volume is filling up. Once it is full, WAL accumulates on the data volume.',
    type: 'ArchiveVolume',
    getSpace: ({ report }) => report?.archive?.room ?? null,
    describe: ({ server, space }, { spec }) =>
      `archive volume ${serverArchiveLocation(spec, server.name)} on ${server.nodeName ?? 'its node'}: ${describeVolumeSpace(space)}`,
  }),
  rule<string>({
    id: 'slot-left',
    about:
      'An inactive logical replication slot on a standby is retaining a large amount of WAL or blocking slot synchronization. The slot is usually left over from when the server was the primary.',
    when: (view) =>
      view.servers.flatMap((server) => describeLeftoverSlots(server, view)).join(' ') || null,
    condition: { type: 'DataVolume', reason: 'SlotKeepsWal' },
  }),
];

/**
 * A slot triggers a disk space warning only if its retained WAL takes up at least this fraction of
 * the data volume.
 */
const RETAINED_WAL_FRACTION = 0.1;

/**
 * Inactive logical slots on standbys. A subscriber may still need their changes, so only the user
 * may drop them.
 */
function describeLeftoverSlots(server: ServerView, view: ClusterView): readonly string[] {
  const { name, asStandby, report } = server;
  if (asStandby === null) return [];
  const sizeBytes = report?.dataVolume?.sizeBytes ?? Infinity;
  return (report?.contents?.slots ?? []).flatMap((slot) => {
    // The slot blocks synchronization if the primary has a different slot with the same name.
    const blocksSlotSync = isSlotCreatedOnPrimary(view, slot.name);
    const isLarge = slot.keptBytes >= RETAINED_WAL_FRACTION * sizeBytes;
    if (slot.active || !(blocksSlotSync || isLarge)) return [];
    return `${name} is retaining ${formatSize(slot.keptBytes)} of WAL for the inactive logical replication slot ${slot.name}${blocksSlotSync ? ', which also blocks slot synchronization to this server' : ''}. If the slot is no longer needed, connect to ${name} and run: select pg_drop_replication_slot('${slot.name}');`;
  });
}

function filling(volume: {
  readonly id: string;
  readonly about: string;
  readonly type: ConditionType;
  /** By default, the reason depends on the free space. */
  readonly reason?: Reason;
  readonly getSpace: (server: ServerView, view: ClusterView) => VolumeSpace | null;
  readonly describe: (filling: LowSpaceVolume, view: ClusterView) => string;
}): Rule {
  const { id, about, type, getSpace, describe } = volume;
  return rule<readonly LowSpaceVolume[]>({
    id,
    about,
    when: (view) => {
      const found = view.servers.flatMap((server) => {
        const space = getSpace(server, view);
        return space === null || space.stage === 'ample' ? [] : [{ server, space }];
      });
      return nonEmpty(found);
    },
    because: (found, view) => found.map((each) => describe(each, view)).join('; '),
    condition: (found) => ({ type, reason: volume.reason ?? REASONS[worst(found)] }),
  });
}

const REASONS: Readonly<Record<VolumeSpace['stage'], Reason>> = {
  ample: 'Ample',
  tight: 'FillingUp',
  short: 'RoomShort',
  full: 'RoomGone',
};
const ORDER = ['full', 'short', 'tight', 'ample'] as const;

const worst = (found: readonly LowSpaceVolume[]): VolumeSpace['stage'] =>
  ORDER.find((stage) => found.some(({ space }) => space.stage === stage)) ?? 'ample';
