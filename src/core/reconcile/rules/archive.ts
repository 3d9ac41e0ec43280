/** Rules that monitor WAL archiving, the recovery window and the off-site copy. */
import { nonEmpty } from '../../base/objects';
import { archivePauseRemainingMs } from '../../backups/archive/pause';
import { selectBestRecoveryWindow } from '../../backups/archive/window-report';
import { type ArchiveFailure, type ArchiveReport } from '../../model/protocol';
import { updateKnownDamage } from '../../backups/off-site/known-damage';
import { type KnownOffSiteDamage } from '../../model/types/off-site';
import {
  findOffSiteProblem,
  findOffSiteStore,
  type OffSiteProblem,
} from '../../backups/off-site/status';
import { type ClusterView } from '../../model/situation';
import { clearArchivePause } from '../transitions/maintenance';
import { rule, type Rule } from './rule';
import { type Reason } from '../../base/reasons';
import { pluralize } from '../../base/plural';
import { type FailedCondition } from '../../model/condition-result';
import { formatRoundedDuration } from '../../model/evidence';

/**
 * How long archiving must keep failing before the failure is reported. Brief failures are ignored
 * because PostgreSQL retries automatically.
 */
const FAILING_AFTER_MS = 15_000;

const notArchived = (reason: Reason): FailedCondition => ({ type: 'WalArchived', reason });

interface FailingArchive {
  readonly server: string;
  readonly failure: ArchiveFailure;
  readonly waiting: number;
}

const expiredPauses = ({ state, situation }: ClusterView): readonly string[] =>
  Object.keys(state.archivePauses).filter(
    (server) => archivePauseRemainingMs(state.archivePauses, server, situation.now) === null,
  );

export const archiveRules: readonly Rule[] = [
  rule<readonly FailingArchive[]>({
    id: 'archive-failing',
    about: 'WAL archiving is failing on a server. PostgreSQL retains the WAL and retries.',
    when: (view) =>
      collectFromArchives(view, ({ failure, waiting }, server) =>
        failure === null || failure.forMs < FAILING_AFTER_MS ? null : { server, failure, waiting },
      ),
    because: (failing) =>
      failing
        .map(
          ({ server, failure, waiting }) =>
            `WAL archiving on ${server} has been failing for ${formatRoundedDuration(failure.forMs)} (${describeWaitingFiles(waiting)}): ${failure.message}`,
        )
        .join('; '),
    condition: ([first]) => notArchived(first?.failure.reason ?? 'ArchiveFailing'),
  }),
  rule<readonly string[]>({
    id: 'archive-pause-over',
    about: 'Resumes WAL archiving when a pause expires.',
    when: (view) => nonEmpty(expiredPauses(view)),
    because: (servers) => `the archiving pause on ${servers.join(', ')} has expired`,
    update: (servers, view) => ({
      next: clearArchivePause(view.state, servers),
      summary: `resume archiving on ${servers.join(', ')}`,
      message: `archiving resumed on ${servers.join(', ')} because the pause expired`,
    }),
  }),
  rule<readonly string[]>({
    id: 'archive-paused',
    about:
      'A user has paused WAL archiving. Archiving resumes automatically when the pause expires.',
    when: (view) =>
      collectFromArchives(view, ({ pausedLeftMs }, server) => {
        if (pausedLeftMs === null) return null;
        const by = view.state.archivePauses[server]?.by;
        return `archiving on ${server} was paused${by === undefined ? '' : ` by ${by}`} and will resume in ${formatRoundedDuration(pausedLeftMs)}`;
      }),
    because: (paused, { spec }) =>
      [...paused, `to resume now, run: pgswarm archive resume ${spec.cluster}`].join('; '),
    condition: notArchived('ArchivingPaused'),
  }),
  rule<string>({
    id: 'recovery-window-broken',
    about:
      'A backup exists, but no archive has continuous WAL from that backup to the latest archived segment.',
    when: ({ servers }) => {
      const best = selectBestRecoveryWindow(
        servers.flatMap(({ report }) => report?.archive?.window ?? []),
      );
      return best?.isDisturbed === true ? best.because : null;
    },
    because: (missing, { spec }) =>
      `the recovery window is incomplete: ${missing}. To start a new recovery window, run: pgswarm backup ${spec.cluster}`,
    condition: { type: 'RecoveryWindow', reason: 'WalMissing' },
  }),
  rule<KnownOffSiteDamage>({
    id: 'off-site-damage',
    about: 'Records the damaged off-site objects, so that every uploader checks them.',
    when: (view) =>
      view.spec.archive.remote === undefined
        ? null
        : updateKnownDamage(view, findOffSiteStore(view)),
    because: ({ unchecked }) => unchecked ?? 'the uploader has checked the off-site objects',
    update: (offSiteDamage, { state }) => ({
      next: { ...state, offSiteDamage },
      summary: 'record the damaged off-site objects',
      message:
        offSiteDamage.unchecked ??
        `damaged off-site objects without a replacement: ${offSiteDamage.parts.length}`,
    }),
  }),
  rule<OffSiteProblem>({
    id: 'off-site-behind',
    about: 'Off-site uploads are failing or lagging.',
    when: findOffSiteProblem,
    because: ({ because }) => because,
    condition: ({ reason }) => ({ type: 'OffSiteCopy', reason }),
  }),
];

/**
 * Calls `find` on each server's archive report and collects the results. Returns null if nothing is
 * found.
 */
function collectFromArchives<Found>(
  { servers }: ClusterView,
  find: (archive: ArchiveReport, server: string) => Found | null,
): readonly Found[] | null {
  return nonEmpty(
    servers.flatMap(({ name, report }) =>
      report?.archive == null ? [] : (find(report.archive, name) ?? []),
    ),
  );
}

const describeWaitingFiles = (count: number): string =>
  pluralize(count, '1 file is waiting', `${count} files are waiting`);
