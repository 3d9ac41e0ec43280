/** `pgswarm plan`: lists the steps that `apply` would cause, without changing anything. */
import { forecast, type Forecast, type ForecastLine } from '../../core/forecast';
import { expectationsOf, type Expectations } from '../../core/spec/expectations';
import { afterNewParameters } from '../../core/spec/parameter-changes';
import { loadSituation, type Known } from '../cluster';
import { DONE, FAILED, refusal, type ExitCode } from '../exit';
import { expectationsText, smallestDataVolume } from '../text/expectations-text';
import { fold, serialised, type Format, type Output } from '../text/output';
import { type CliPorts } from '../ports';
import { formatRuleSuffix } from '../verbose';
import { changeLines, consequenceLines, propose, type Proposal } from '../proposal';

export interface PlanOptions {
  readonly file: readonly string[];
  readonly output?: Format;
}

interface Planned {
  readonly proposal: Proposal;
  readonly known: Known;
  readonly plan: Forecast;
  readonly expected: Expectations;
}

export async function run(ports: CliPorts, options: PlanOptions): Promise<ExitCode> {
  const { output } = ports;
  const { file: files, output: format } = options;
  const plans: Planned[] = [];
  for (const file of files) {
    const planned = await planFor(ports, file);
    if (planned === null) continue;
    plans.push(planned);
    // In machine-readable output, each plan is a separate document.
    if (plans.length > 1 && format !== 'json') output.print(format === 'yaml' ? '---' : '');
    if (format !== undefined) {
      output.print(serialised(asJson(planned), format));
      continue;
    }
    show(ports, planned.proposal, planned.plan);
    output.print(`\n${expectationsText(planned.expected, output.paint)}`);
  }
  for (const { known } of plans) {
    if (known.silence !== null) output.note(`\n${silenceText(known, known.silence)}`);
  }
  return plans.length === files.length ? DONE : FAILED;
}

/** Plans one file. If the file is invalid, prints its errors and returns null. */
async function planFor(ports: CliPorts, file: string): Promise<Planned | null> {
  const proposal = await propose(ports, file);
  if (proposal === null) return null;
  if (proposal.record.deletion !== null) throw deletionUnderWay(proposal.record.spec.cluster);
  const known = await loadSituation(ports, proposal.record);
  const before = (proposal.present ?? proposal.record.spec).postgres.parameters;
  const plan = forecast(afterNewParameters(known.situation, before));
  const expected = expectationsOf(proposal.record.spec, smallestDataVolume(known.view));
  return { proposal, known, plan, expected };
}

const deletionUnderWay = (cluster: string): Error =>
  refusal(
    'BeingDeleted',
    `Cluster ${cluster} is being deleted. Apply the file again after the deletion has finished.`,
  );

/** Explains how an unreachable operator affects the plan. */
function silenceText({ situation }: Known, silence: string): string {
  const consequence =
    situation.state === null
      ? 'The plan can only be executed once an operator is running.'
      : 'The plan may be incomplete because the state of the servers is unknown.';
  return `${silence}\n${consequence}`;
}

function asJson({ proposal, known, plan, expected: expectations }: Planned) {
  const { outcome, changes, consequences, record } = proposal;
  return {
    cluster: record.spec.cluster,
    generation: record.generation,
    outcome,
    changes,
    consequences,
    steps: plan.lines.map(({ rule, text }, index) => ({ number: index + 1, rule, text })),
    end: { steady: isSteady(plan), rule: plan.end.rule, because: plan.end.because },
    waitsFor: plan.end.findings.map(({ rule, because }) => ({ rule, because })),
    writeGap: plan.writeGap,
    leftBehind: plan.leftBehind,
    expectations,
    operator: known.silence === null ? 'answers' : 'silent',
  };
}

function show(ports: CliPorts, proposal: Proposal, plan: Forecast): void {
  const { output } = ports;
  output.print(headline(output, proposal));
  for (const line of changeLines(proposal.changes, output.paint)) output.print(line);
  for (const line of consequenceLines(proposal.consequences, output.paint)) output.print(line);
  output.print('');
  for (const line of stepLines(ports, plan.lines)) output.print(line);
  if (plan.lines.length === 0 && isSteady(plan)) {
    const hasChanged = proposal.changes.length > 0;
    output.print(
      hasChanged ? 'The change takes effect as soon as it is applied.' : 'Nothing to do.',
    );
  }
  if (!isSteady(plan)) showWaiting(ports, plan);
  if (plan.writeGap !== null) output.print(`\nExpected write downtime: ${plan.writeGap}.`);
  else if (plan.lines.length > 0) output.print('\nNo write downtime is expected.');
  for (const sentence of plan.leftBehind) output.print(fold(sentence, 0));
}

/** Prints all remaining findings, since any one of them keeps the cluster from converging. */
function showWaiting(ports: CliPorts, { lines, end }: Forecast): void {
  const { print } = ports.output;
  print(
    lines.length === 0
      ? 'The operator cannot proceed yet:'
      : '\nAfter these steps, the operator will wait:',
  );
  for (const { rule, because } of end.findings) {
    print(fold(because, 2) + formatRuleSuffix(ports, rule));
  }
}

const isSteady = ({ end }: Forecast): boolean =>
  end.findings.length === 0 || end.rule === 'delete-records';

function headline({ paint }: Output, { outcome, before, record }: Proposal): string {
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

/** Numbers the steps. With `--verbose`, the first step of each rule shows the rule ID. */
function stepLines(ports: CliPorts, lines: readonly ForecastLine[]): readonly string[] {
  const numberWidth = String(lines.length).length;
  return lines.map(({ rule, text }, index) => {
    const number = String(index + 1).padStart(numberWidth);
    return `${number}. ${text}${formatRuleSuffix(ports, rule)}`;
  });
}
