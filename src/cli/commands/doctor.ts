/** `pgswarm doctor`: checks the Swarm against pgswarm's requirements and suggests fixes. */
import { version } from '../../adapters/version';
import { skippedChecksFinding, runDoctorChecks } from '../../core/reporting/doctor/diagnose';
import {
  type DiagnosticResults,
  type OperatorDiagnostics,
} from '../../core/reporting/doctor/diagnostics';
import { SEVERITIES, type DoctorFinding, type Severity } from '../../core/model/doctor-finding';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { listCurrentDefaultLines } from '../../core/model/spec/former-defaults';
import { loadCluster, listClusterNames, readSpec, readState } from '../cluster';
import { EXIT_SUCCESS, EXIT_FAILURE, type ExitCode } from '../exit';
import {
  wrapText,
  serializeOutput,
  type CliOutput,
  type TextStyle,
  type OutputOptions,
} from '../text/output';
import { type CliPorts, type SwarmConnection } from '../ports';
import { diagnoseGitPoll } from '../../core/reconcile/git/poll';
import { findLastGitPoll } from '../operator/git-poll';
import { checkServerDisks } from '../../core/reporting/doctor/disks';

export async function run(ports: CliPorts, options: OutputOptions): Promise<ExitCode> {
  const { output } = ports;
  const results = await collectDiagnostics(ports.connect());
  const hasOperator = 'value' in results.operator && results.operator.value.kind === 'answers';
  const poll = hasOperator ? await findLastGitPoll(ports) : null;
  const findings = [
    ...runDoctorChecks(results),
    ...(hasOperator ? await checkDisks(ports) : []),
    ...(poll === null ? [] : [diagnoseGitPoll(poll)]),
  ].toSorted((a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity));
  if (options.output !== undefined) output.print(serializeOutput(findings, options.output));
  else output.print(formatDoctorFindings(findings, output));
  return findings.some(({ severity }) => severity === 'error') ? EXIT_FAILURE : EXIT_SUCCESS;
}

/** Only the servers can measure the disks of other nodes, so this asks the operator for their reports. */
async function checkDisks(ports: CliPorts): Promise<DoctorFinding[]> {
  try {
    const names = await listClusterNames(ports.connect().store);
    const loaded = await Promise.all(names.map((name) => loadCluster(ports, name)));
    return loaded.flatMap(({ view }) => checkServerDisks(view));
  } catch (error) {
    return [skippedChecksFinding(errorMessage(error), ["the servers' disks"])];
  }
}

export async function collectDiagnostics(access: SwarmConnection): Promise<DiagnosticResults> {
  const swarm = await access.collectDiagnostics();
  // If the Swarm could not be queried, the store and the operator are unreachable too.
  if ('unknown' in swarm.nodes) {
    const { nodes } = swarm;
    return { ...swarm, clusters: nodes, operator: { value: { kind: 'absent' } } };
  }
  const [clusters, operator] = await Promise.all([readClusterSpecs(access), probeOperator(access)]);
  return { ...swarm, clusters, operator: { value: operator } };
}

async function readClusterSpecs({
  store,
}: SwarmConnection): Promise<DiagnosticResults['clusters']> {
  try {
    const names = await listClusterNames(store);
    const clusters = names.map(async (name) => {
      const [record, state] = await Promise.all([readSpec(store, name), readState(store, name)]);
      const currentDefaultLines = listCurrentDefaultLines(record.value);
      return {
        ...record.value.spec,
        currentDefaultLines,
        ...(state === null ? {} : { state: state.value }),
      };
    });
    return { value: await Promise.all(clusters) };
  } catch (error) {
    return { unknown: errorMessage(error) };
  }
}

async function probeOperator({ operator }: SwarmConnection): Promise<OperatorDiagnostics> {
  try {
    const faults = await operator.overlayFaults();
    // The leader may be out of reach, which must not be blamed on this operator.
    if (faults.length > 0) return { kind: 'overlay-failing', faults };
    return { kind: 'answers', version: await operator.version(), cliVersion: version() };
  } catch (error) {
    const isAbsent = error instanceof OperatingError && error.code === 'OperatorMissing';
    return isAbsent ? { kind: 'absent' } : { kind: 'silent', because: errorMessage(error) };
  }
}

// ── text ─────────────────────────────────────────────────────────────────────────────────────

const TONES: Readonly<Record<Severity, TextStyle>> = {
  error: 'bad',
  warning: 'warn',
  note: 'strong',
};

export function formatDoctorFindings(
  findings: readonly DoctorFinding[],
  { paint }: CliOutput,
): string {
  const isHealthy = findings.every(({ severity }) => severity === 'note');
  const blocks = findings.map(({ severity, what, why, remedy }) =>
    [
      wrapText(`${paint(TONES[severity], `${severity}:`)} ${what}`, 0),
      // Findings with severity `note` are printed without their explanation, to keep the output
      // short for a healthy Swarm. The JSON output always includes the explanation.
      ...(severity === 'note' ? [] : [wrapText(why, 2)]),
      ...(remedy === null ? [] : [wrapText(`→ ${remedy}`, 2)]),
    ].join('\n'),
  );
  return [...(isHealthy ? [paint('good', 'No problems found.')] : []), ...blocks].join('\n\n');
}
