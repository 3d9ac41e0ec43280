/** `pgswarm plan`: lists the steps that `apply` would cause, without changing anything. */
import { forecast, type Forecast, type ForecastLine } from '../../core/forecast';
import { expectationsOf, type Expectations } from '../../core/spec/expectations';
import { afterNewParameters } from '../../core/spec/parameter-changes';
import { loadSituation, type Known } from '../cluster';
import { DONE, FAILED, refusal, type ExitCode } from '../exit';
import { expectationsText, smallestDataVolume } from '../text/expectations-text';
import { fold, serialised, type Format, type Output } from '../text/output';
import { type CliPorts } from '../ports';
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
    show(output, planned.proposal, planned.plan);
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
    `The cluster ${cluster} is being deleted; apply it again when it is gone.`,
  );

/** Explains how an unreachable operator affects the plan. */
function silenceText({ situation }: Known, silence: string): string {
  const consequence =
    situation.state === null
      ? 'The plan is carried out when one runs.'
      : 'The state of the servers is unknown, so the plan ends where it matters.';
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

function show(output: Output, proposal: Proposal, plan: Forecast): void {
  output.print(headline(output, proposal));
  for (const line of changeLines(proposal.changes, output.paint)) output.print(line);
  for (const line of consequenceLines(proposal.consequences, output.paint)) output.print(line);
  output.print('');
  for (const line of stepLines(output, plan.lines)) output.print(line);
  if (plan.lines.length === 0 && isSteady(plan)) {
    const hasChanged = proposal.changes.length > 0;
    output.print(hasChanged ? 'It holds as soon as it is applied.' : 'Nothing to do.');
  }
  if (!isSteady(plan)) showWaiting(output, plan);
  if (plan.writeGap !== null) output.print(`\nWrites are interrupted for ${plan.writeGap}.`);
  else if (plan.lines.length > 0) output.print('\nWrites are not interrupted.');
  for (const sentence of plan.leftBehind) output.print(fold(sentence, 0));
}

/** Prints all remaining findings, since any one of them keeps the cluster from converging. */
function showWaiting({ print, paint }: Output, { lines, end }: Forecast): void {
  print(
    lines.length === 0 ? 'Nothing can be done now. It waits, because' : '\nThen it waits, because',
  );
  for (const { rule, because } of end.findings) {
    print(`${fold(because, 2)}  ${paint('dim', `[${rule}]`)}`);
  }
}

const isSteady = ({ end }: Forecast): boolean =>
  end.findings.length === 0 || end.rule === 'delete-records';

function headline({ paint }: Output, { outcome, before, record }: Proposal): string {
  const name = paint('strong', record.spec.cluster);
  switch (outcome) {
    case 'created':
      return `${name}: a new cluster (generation 1)`;
    case 'changed':
      return `${name}: generation ${before ?? 0} → ${record.generation}`;
    case 'unchanged':
      return `${name}: the spec is as applied (generation ${record.generation})`;
  }
}

/** Numbers the steps. Of consecutive steps from one rule, only the first names the rule. */
function stepLines({ paint }: Output, lines: readonly ForecastLine[]): readonly string[] {
  const numberWidth = String(lines.length).length;
  return lines.map(({ rule, text }, index) => {
    const number = String(index + 1).padStart(numberWidth);
    const because = rule === null ? '' : `  ${paint('dim', `[${rule}]`)}`;
    return `${number}. ${text}${because}`;
  });
}
