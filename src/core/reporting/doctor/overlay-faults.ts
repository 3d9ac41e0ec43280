/** Lists and describes the failing links of the overlay network, for `status` and `doctor`. */
import { type ClusterWarning } from '../conditions/warnings';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';
import {
  inboundFailure,
  reportedLinks,
  type LinkFailure,
  type OverlayView,
} from '../../availability/overlay/links';

/** A link that fails in one direction. `from` and `to` are host names. */
export interface OverlayFault {
  readonly from: string;
  readonly to: string;
  readonly failure: LinkFailure;
}

/** Lists the faults that this operator has seen itself or has been told about. */
export function listOverlayFaults({ self, links, nowMs }: OverlayView): readonly OverlayFault[] {
  const operators = [self, ...links.map(({ peer }) => peer)];
  const faults = links.flatMap((link) => [
    { from: link.peer.node, to: self.node, failure: inboundFailure(link, nowMs) },
    ...operators.map(({ node, address }) => ({
      from: node,
      to: link.peer.node,
      failure: reportedLinks(link, nowMs)[address]?.failure ?? null,
    })),
  ]);
  return faults
    .flatMap(({ failure, ...ends }) => (failure === null ? [] : [{ ...ends, failure }]))
    .toSorted((a, b) => a.from.localeCompare(b.from) || a.to.localeCompare(b.to));
}

const TEXTS: Readonly<Record<LinkFailure, { readonly lost: string; readonly remedy: string }>> = {
  down: {
    lost: 'all packets',
    remedy: 'Check that the firewalls allow UDP port 4789 between these nodes.',
  },
  'small-only': {
    lost: 'full-size packets',
    remedy:
      'Check the MTU between these nodes. If it is below 1500, set it with `pgswarm install --mtu BYTES` and with `network.mtu` in each cluster file.',
  },
};

function describeByFailure(
  faults: readonly OverlayFault[],
): readonly { readonly what: string; readonly remedy: string }[] {
  return Object.entries(TEXTS).flatMap(([kind, { lost, remedy }]) => {
    const alike = faults.filter(({ failure }) => failure === kind);
    const paths = [...new Set(alike.map(({ from }) => from))].map((sender) => {
      const receivers = alike.filter(({ from }) => from === sender).map(({ to }) => to);
      return `from ${sender} to ${joinWithAnd(receivers)}`;
    });
    const what = `The overlay network loses ${lost} ${paths.join(', and ')}.`;
    return paths.length === 0 ? [] : [{ what, remedy }];
  });
}

export const listOverlayWarnings = (faults: readonly OverlayFault[]): readonly ClusterWarning[] =>
  describeByFailure(faults).map(({ what, remedy }) => ({
    reason: 'OverlayFailing',
    message: `${what} ${remedy}`,
  }));

export const diagnoseOverlay = (faults: readonly OverlayFault[]): readonly DoctorFinding[] =>
  describeByFailure(faults).map(({ what, remedy }) => ({
    severity: 'error',
    code: 'OverlayFailing',
    what,
    why: "Swarm reports these nodes as ready, but the operators' probes do not arrive. Replication and client connections take the same path.",
    remedy,
  }));
