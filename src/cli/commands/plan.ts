/**
 * `pgswarm plan`: lists the steps that the operator would take if the file were applied. Makes no
 * changes.
 */
import {
  planReconciliation,
  type ReconciliationPlan,
  type ReconciliationPlanStep,
} from '../../core/reconcile/plan/forecast';
import {
  computeReliabilityEstimates,
  type ReliabilityEstimates,
} from '../../core/reporting/what-if/expectations';
import { listCurrentDefaultLines } from '../../core/model/spec/former-defaults';
import { simulateParameterChange } from '../../core/databases/parameter-changes';
import { loadClusterWithSpec, type LoadedCluster } from '../cluster';
import { EXIT_SUCCESS, EXIT_FAILURE, createCommandError, type ExitCode } from '../exit';
import { formatReliabilityEstimates, smallestDataVolumeBytes } from '../text/expectations-text';
import { wrapText, serializeOutput, type CliOutput, type OutputOptions } from '../text/output';
import { type CliPorts } from '../ports';
import { formatRuleIdSuffix } from '../verbose';
import {
  assertProposalApplicable,
  buildSpecProposal,
  type SpecProposal,
  printSpecChanges,
} from '../proposal';
import { layoutAfterApply } from '../../core/reporting/what-if/quorum-loss';
import {
  describeFormerDefault,
  withFormerDefault,
} from '../../core/availability/replication/default-durability';
import { RETENTION_DELAY_TEXT } from '../../core/backups/retention/active-policy';
import { forecastDeletions } from '../../core/reporting/retention-forecast';
import { describeRoleChangeRisk } from '../../core/reporting/doctor/other-services';
import { retryDuringElection } from '../election';
import { warnOfOtherServices } from '../other-services';
import { type RuleFinding } from '../../core/reconcile/decide';

export interface PlanOptions extends OutputOptions {
  readonly file: readonly string[];
}

interface FilePlan {
  readonly proposal: SpecProposal;
  readonly known: LoadedCluster;
  readonly plan: ReconciliationPlan;
  readonly expected: ReliabilityEstimates;
}

export async function run(ports: CliPorts, options: PlanOptions): Promise<ExitCode> {
  const { output } = ports;
  const { file: files, output: format } = options;
  const plans: FilePlan[] = [];
  for (const file of files) {
    const planned = await planFile(ports, file);
    if (planned === null) continue;
    plans.push(planned);
    // In machine-readable output, each plan is a separate document.
    if (plans.length > 1 && format !== 'json') output.print(format === 'yaml' ? '---' : '');
    if (format !== undefined) {
      output.print(serializeOutput(asJson(planned), format));
      continue;
    }
    printPlan(ports, planned.proposal, planned.plan);
    output.print(`\n${formatReliabilityEstimates(planned.expected, output.paint)}`);
    const pending = describeFormerDefault(planned.known.view);
    if (pending !== null) output.print(`\n${wrapText(pending, 0)}`);
    printCurrentDefaults(output, planned.proposal);
  }
  for (const { known } of plans) {
    if (known.operatorError !== null) {
      output.note(`\n${describeUnreachableOperator(known, known.operatorError)}`);
    }
  }
  if (plans.some(({ expected }) => expected.quorum !== undefined)) {
    await warnOfOtherServices(ports, describeRoleChangeRisk);
  }
  return plans.length === files.length ? EXIT_SUCCESS : EXIT_FAILURE;
}

/**
 * Builds the plan for one cluster file. If the file is invalid, prints its errors and returns null.
 */
async function planFile(ports: CliPorts, file: string): Promise<FilePlan | null> {
  const proposal = await buildSpecProposal(ports, file);
  if (proposal === null) return null;
  if (proposal.record.deletion !== null) {
    const text = `Cluster ${proposal.record.spec.cluster} is being deleted. Apply the file again after the deletion has finished.`;
    throw createCommandError('BeingDeleted', text);
  }
  await retryDuringElection(ports, () => assertProposalApplicable(ports, proposal));
  const known = await retryDuringElection(ports, () => loadClusterWithSpec(ports, proposal.record));
  const before = (proposal.present ?? proposal.record.spec).postgres.parameters;
  const plan = planReconciliation(simulateParameterChange(known.situation, before));
  const expected = computeReliabilityEstimates(
    withFormerDefault(proposal.record.spec, known.situation.state),
    smallestDataVolumeBytes(known.view),
    layoutAfterApply(known.view),
  );
  const deletions =
    proposal.present === null ? [] : forecastDeletions(proposal.present, known.view);
  const consequences = proposal.consequences.concat(
    deletions.map((text) => `after ${RETENTION_DELAY_TEXT}, ${text}`),
  );
  return { proposal: { ...proposal, consequences }, known, plan, expected };
}

function printCurrentDefaults({ print }: CliOutput, { record }: SpecProposal): void {
  const lines = listCurrentDefaultLines(record);
  if (lines.length === 0) return;
  const text = `${record.spec.cluster} keeps the defaults from before version 0.6.0. To adopt the current defaults, add these settings to spec, and check the plan again:`;
  print(['', wrapText(text, 0), ...lines.map((line) => `  ${line}`)].join('\n'));
}

/** Explains how an unreachable operator affects the plan. */
function describeUnreachableOperator({ situation }: LoadedCluster, silence: string): string {
  const consequence =
    situation.state === null
      ? 'The plan cannot be executed until an operator is running.'
      : 'The plan may be incomplete because the state of the servers is unknown.';
  return `${silence}\n${consequence}`;
}

function asJson({ proposal, known, plan, expected: expectations }: FilePlan) {
  const { outcome, changes, consequences, record } = proposal;
  return {
    cluster: record.spec.cluster,
    generation: record.generation,
    outcome,
    changes,
    // No edit has an immediate effect that cannot be undone.
    consequences: consequences.map((text) => ({ isFinal: false, text })),
    steps: plan.lines.map(({ rule, text }, index) => ({ number: index + 1, rule, text })),
    end: { steady: isSteady(plan), rule: plan.end.rule, because: plan.end.because },
    waitsFor: plan.end.findings.map(({ rule, because }) => ({ rule, because })),
    writeGap: plan.writeGap,
    leftBehind: plan.leftBehind,
    expectations,
    operator: known.operatorError === null ? 'answers' : 'silent',
  };
}

function printPlan(ports: CliPorts, proposal: SpecProposal, plan: ReconciliationPlan): void {
  const { output } = ports;
  output.print(headline(output, proposal));
  printSpecChanges(output, proposal);
  output.print('');
  for (const line of stepLines(ports, plan.lines)) output.print(line);
  if (plan.lines.some(({ rule }) => rule === 'initialise')) {
    output.print(
      '\nThis plan assumes empty volumes. If they contain data, it will be reused, not reinitialized.',
    );
  }
  if (plan.lines.length === 0 && !isBlocked(plan)) {
    if (proposal.changes.length > 0) {
      output.print('The change will take effect as soon as it is applied.');
    } else if (isSteady(plan)) output.print('Nothing to do.');
  }
  if (!isSteady(plan)) showWaiting(ports, plan);
  if (plan.writeGap !== null) output.print(`\nExpected write downtime: ${plan.writeGap}.`);
  else if (plan.lines.length > 0) output.print('\nNo write downtime is expected.');
  for (const sentence of plan.leftBehind) output.print(wrapText(sentence, 0));
}

/** Prints every problem that would remain after the planned steps. */
function showWaiting(ports: CliPorts, plan: ReconciliationPlan): void {
  const { lines, end } = plan;
  const { print } = ports.output;
  if (!isBlocked(plan)) print('\nThe operator will still report:');
  else {
    print(
      lines.length === 0
        ? 'The operator cannot proceed yet:'
        : '\nAfter these steps, the operator will have to wait because:',
    );
  }
  for (const { rule, because } of end.findings) {
    print(wrapText(because, 2) + formatRuleIdSuffix(ports, rule));
  }
}

const isSteady = ({ end }: ReconciliationPlan): boolean =>
  end.findings.length === 0 || end.rule === 'delete-records';

/** Other findings, such as a disk that is filling up, only report a problem. */
const BLOCKING_CONDITIONS = new Set(['Ready', 'ObjectsReady', 'UpToDate', 'PrimaryAsDeclared']);

/** A primary that differs from the declared one does not hold back other changes. */
const isBlocking = ({ rule, condition }: RuleFinding): boolean =>
  rule !== 'primary-diverged' && BLOCKING_CONDITIONS.has(condition?.type ?? '');

const isBlocked = (plan: ReconciliationPlan): boolean =>
  !isSteady(plan) && (plan.end.rule === 'paused' || plan.end.findings.some(isBlocking));

function headline({ paint }: CliOutput, { outcome, before, record }: SpecProposal): string {
  const name = paint('strong', record.spec.cluster);
  switch (outcome) {
    case 'created':
      return `${name}: new cluster (generation 1)`;
    case 'changed':
      return `${name}: generation ${before ?? 0} → ${record.generation}`;
    case 'unchanged':
      return `${name}: spec unchanged (generation ${record.generation})`;
  }
}

/**
 * Formats the steps as a numbered list. With `--verbose`, each rule's ID is shown with its first
 * step.
 */
function stepLines(ports: CliPorts, lines: readonly ReconciliationPlanStep[]): readonly string[] {
  const numberWidth = String(lines.length).length;
  return lines.map(({ rule, text }, index) => {
    const number = String(index + 1).padStart(numberWidth);
    return `${number}. ${text}${formatRuleIdSuffix(ports, rule)}`;
  });
}
