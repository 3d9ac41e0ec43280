/**
 * Archives and restores follow the highest timeline. If a standby is promoted by hand, pgswarm stops and
 * rewinds it, but its history file may already be archived. Only a promotion gives the cluster a higher ID.
 */
import { listOperations } from '../../availability/operations/active';
import { promotableStandbys } from '../../availability/restarts/rollout';
import { describeSwitchoverLoss } from '../../availability/restarts/unreplicated';
import { isReceivingWal } from '../../availability/replication/cascade';
import { type ClusterView } from '../../model/situation';
import { rule, type Rule } from './rule';

/** Uses only the primary's report, because two reports could lie on either side of a promotion. */
function describeStrayTimeline({ primary, state }: ClusterView): string | null {
  const [own, archived] = [
    primary?.asPrimary?.timeline,
    primary?.report?.archive?.window?.timeline,
  ];
  if (own === undefined || archived === undefined || archived <= own) return null;
  return state.change === null && state.restore === null && own === state.timeline
    ? `the archive contains timeline ${archived}, but the cluster is on timeline ${own}`
    : null;
}

function describeManualSwitchover(view: ClusterView): string {
  const [loss] = promotableStandbys(view).flatMap(
    (each) => describeSwitchoverLoss(view, each) ?? [],
  );
  const { cluster, primary } = view.state;
  return loss === undefined
    ? ''
    : `; ${loss}. To switch over anyway, run: pgswarm restart ${cluster} ${primary ?? ''} --switchover`;
}

export const strayTimelineRules: readonly Rule[] = [
  rule<string>({
    id: 'timeline-overtake',
    about:
      "Switches over and back if the archive has a higher timeline than the primary's, which restores would follow.",
    when: (view) => {
      const because = describeStrayTimeline(view);
      if (because === null || listOperations(view).length > 0) return null;
      const standbys = promotableStandbys(view);
      const isLossless = standbys.every((each) => describeSwitchoverLoss(view, each) === null);
      return isLossless && standbys.some((each) => isReceivingWal(each, view)) ? because : null;
    },
    update: (because, { state, situation }) => ({
      next: {
        ...state,
        restart: {
          id: situation.now,
          servers: [state.primary ?? ''],
          rollout: { because, primary: 'switchover', isRequested: true },
        },
      },
      summary: 'start a new timeline',
      message: `${because}; switching over to start a new timeline`,
    }),
  }),
  rule<string>({
    id: 'timeline-stray',
    about:
      "The archive has a higher timeline than the primary's, and a switchover is not possible yet.",
    when: describeStrayTimeline,
    because: (because, view) =>
      `${because}; until the next switchover, restores need --timeline ${view.state.timeline ?? ''}${describeManualSwitchover(view)}`,
    condition: { type: 'RecoveryWindow', reason: 'StrayTimeline' },
  }),
];
