/** `pgswarm doctor`: checks the Swarm against pgswarm's requirements and suggests fixes. */
import { version } from '../../adapters/version';
import { diagnose } from '../../core/doctor/diagnose';
import { type Answer, type Examined, type OperatorExamined } from '../../core/doctor/examined';
import { type DoctorFinding, type Severity } from '../../core/doctor/finding';
import { messageOf, OperatingError } from '../../core/errors';
import { type Spec } from '../../core/spec/spec';
import { clusterNames, readSpec } from '../cluster';
import { DONE, FAILED, type ExitCode } from '../exit';
import { fold, serialised, type Format, type Output, type Tone } from '../text/output';
import { type CliPorts, type SwarmAccess } from '../ports';

export interface DoctorOptions {
  readonly output?: Format;
}

export async function run(ports: CliPorts, options: DoctorOptions): Promise<ExitCode> {
  const { output } = ports;
  const findings = diagnose(await examine(ports.connect()));
  if (options.output !== undefined) output.print(serialised(findings, options.output));
  else output.print(textOf(findings, output));
  return findings.some(({ severity }) => severity === 'error') ? FAILED : DONE;
}

async function examine(access: SwarmAccess): Promise<Examined> {
  const swarm = await access.examine();
  // If the Swarm could not be queried, the store and the operator are unreachable too.
  if ('unknown' in swarm.nodes) {
    const { nodes } = swarm;
    return { ...swarm, clusters: nodes, operator: { value: { kind: 'absent' } } };
  }
  const [clusters, operator] = await Promise.all([clustersOf(access), operatorOf(access)]);
  return { ...swarm, clusters, operator: { value: operator } };
}

async function clustersOf({ store }: SwarmAccess): Promise<Answer<readonly Spec[]>> {
  try {
    const names = await clusterNames(store);
    const records = await Promise.all(names.map((name) => readSpec(store, name)));
    return { value: records.map(({ value }) => value.spec) };
  } catch (error) {
    return { unknown: messageOf(error) };
  }
}

async function operatorOf({ operator }: SwarmAccess): Promise<OperatorExamined> {
  try {
    return { kind: 'answers', version: await operator.version(), versionHere: version() };
  } catch (error) {
    const isAbsent = error instanceof OperatingError && error.code === 'OperatorMissing';
    return isAbsent ? { kind: 'absent' } : { kind: 'silent', because: messageOf(error) };
  }
}

// ── text ─────────────────────────────────────────────────────────────────────────────────────

const TONES: Readonly<Record<Severity, Tone>> = { error: 'bad', warning: 'warn', note: 'strong' };

/** Wraps text without breaking commands in backticks, so that they can be copied. */
function foldAround(text: string): string {
  const joined = text.replaceAll(/`[^`]*`/g, (command) => command.replaceAll(' ', '\u00a0'));
  return fold(joined, 2).replaceAll('\u00a0', ' ');
}

function textOf(findings: readonly DoctorFinding[], { paint }: Output): string {
  const isWell = findings.every(({ severity }) => severity === 'note');
  const blocks = findings.map(({ severity, what, why, remedy }) =>
    [
      fold(`${paint(TONES[severity], `${severity}:`)} ${what}`, 0),
      // Omit the reason for notes to keep a healthy result short. `-o json` includes it.
      ...(severity === 'note' ? [] : [fold(why, 2)]),
      ...(remedy === null ? [] : [foldAround(`→ ${remedy}`)]),
    ].join('\n'),
  );
  return [...(isWell ? [paint('good', 'No problems found.')] : []), ...blocks].join('\n\n');
}
