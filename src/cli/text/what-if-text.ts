/** Formats the result of `pgswarm simulate`. */
import { type ClusterView } from '../../core/model/situation';
import { describeManagerQuorum } from '../../core/swarm/services/managers';
import { type FailureOutcome, type FailurePrediction } from '../../core/reporting/what-if/what-if';
import { type CliPorts } from '../ports';
import { formatRuleIdSuffix } from '../verbose';
import { formatRoundedSeconds } from './expectations-text';
import { wrapText, type TextStyler, type TextStyle } from './output';

export interface ColocatedServer {
  readonly cluster: string;
  readonly server: string;
  readonly isPrimary: boolean;
}

interface SimulationReport {
  readonly view: ClusterView;
  readonly outcome: FailurePrediction;
  readonly neighbours: readonly ColocatedServer[];
}

const TITLES: Readonly<
  Record<FailureOutcome, readonly [TextStyle, (outcome: FailurePrediction) => string]>
> = {
  'goes-on': ['good', ({ primary }) => `${primary ?? ''} keeps accepting writes`],
  'commits-wait': ['bad', ({ primary }) => `${primary ?? ''} keeps running, but commits block`],
  pauses: ['warn', ({ primary }) => `${primary ?? ''} temporarily stops accepting writes`],
  stops: ['bad', ({ primary }) => `${primary ?? ''} stops accepting writes`],
  promoted: ['good', ({ successor }) => `${successor ?? ''} is promoted`],
  waits: ['bad', () => 'No standby is promoted'],
};

export function formatFailureSimulation(
  { view, outcome, neighbours }: SimulationReport,
  ports: CliPorts,
): string {
  const { paint } = ports.output;
  const [tone, title] = TITLES[outcome.outcome];
  return [
    wrapText(`If ${lostText(view, outcome)} failed now:`, 0),
    '',
    paint(tone, title(outcome)),
    wrapText(outcome.because, 2),
    ...decisionLines(outcome, ports),
    ...candidateLines(outcome, paint),
    '',
    ...facts(view, outcome, neighbours).map((line) => `  ${wrapText(line, 4).trimStart()}`),
  ].join('\n');
}

function lostText({ spec, swarm, state }: ClusterView, { lost }: FailurePrediction): string {
  const nodes = (swarm?.nodes ?? []).filter(({ id }) => lost.nodes.includes(id));
  const servers = lost.servers.map((name) => {
    const role = name === state.primary ? ', the primary' : '';
    return `server ${name}${role}`;
  });
  const of =
    servers.length === 0 ? `hosting no servers in cluster ${spec.cluster}` : servers.join(' and ');
  if (nodes.length === 0) return of;
  return `${nodes.map(({ hostname }) => `node ${hostname}`).join(' and ')} (${of})`;
}

function decisionLines({ story }: FailurePrediction, ports: CliPorts): readonly string[] {
  return story.flatMap(({ rule, because, does }) => [
    `  ${wrapText(`· ${because}${formatRuleIdSuffix(ports, rule)}`, 4).trimStart()}`,
    ...does.map((step) => wrapText(`→ ${step}`, 6)),
  ]);
}

/** Formats whether a server can be promoted. `isEligible` is null for the primary. */
export function formatEligibility(
  server: string,
  isEligible: boolean | null,
  because: string,
  paint: TextStyler,
): string {
  const verdict = isEligible === true ? paint('good', 'yes') : paint('warn', 'no');
  const answer = isEligible === null ? paint('dim', '—') : verdict;
  return `  ${server}  ${answer}  ${wrapText(because, server.length + 9).trimStart()}`;
}

function candidateLines({ candidates }: FailurePrediction, paint: TextStyler): readonly string[] {
  if (candidates.length === 0) return [];
  const rows = candidates.map((each) =>
    formatEligibility(each.server, each.isFit, each.because, paint),
  );
  return ['', paint('strong', 'Eligible for failover:'), ...rows];
}

function facts(
  view: ClusterView,
  outcome: FailurePrediction,
  neighbours: readonly ColocatedServer[],
): readonly string[] {
  const { outage, loss, lost, managers, isSwarmLeaderLost, isLeadingOperatorLost } = outcome;
  const gone = lost.nodes.length > 0;
  const left = view.servers
    .filter(({ report }) => report !== null)
    .map(({ name }) => name)
    .filter((name) => !lost.servers.includes(name) && name !== resultingPrimary(outcome));
  return [
    ...(outage === null
      ? []
      : [
          `write downtime: ${formatRoundedSeconds(outage.bestMs)} at best, ${formatRoundedSeconds(outage.typicalMs)} typically, ${formatRoundedSeconds(outage.worstMs)} at worst`,
        ]),
    ...(loss === null ? [] : [`data loss: ${loss.because}`]),
    `remaining standbys: ${left.join(', ') || 'none'}`,
    ...(gone ? [`Swarm: ${describeManagerQuorum(managers)}`] : []),
    ...(managers.haveQuorum ? [] : ['no operator can manage the cluster until quorum is restored']),
    ...(isSwarmLeaderLost && managers.haveQuorum
      ? [
          'also affected: the Swarm leader (the cluster state cannot change until a new leader is elected)',
        ]
      : []),
    ...(isLeadingOperatorLost && managers.haveQuorum && outcome.outcome !== 'waits'
      ? ['also affected: the operator leader (another operator would take over within 7 s)']
      : []),
    ...neighbours.map(({ cluster, server, isPrimary }) => {
      const role = isPrimary ? ' (primary)' : '';
      return `also affected: ${server}${role} in cluster ${cluster}; see pgswarm simulate ${cluster}`;
    }),
  ];
}

const resultingPrimary = ({ successor, outcome, primary }: FailurePrediction): string | null =>
  successor ?? (outcome === 'waits' ? null : primary);
