/** Semantic validation of the schedules for backups, restore drills and updates. */
import { userParameters } from '../databases/settings';
import { type ScheduleDraft, type SpecDraft } from '../model/spec/draft';
import {
  createFieldError,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../model/spec/findings';
import { isTimeZone, validateCronExpression } from '../model/cron';

export function checkBackupSchedules(spec: SpecDraft): ValidationFinding[] {
  const { backup, servers, postgres, update, archive } = spec;
  const names = new Set((servers ?? []).map((server) => server?.name));
  const parameters = userParameters({ parameters: postgres?.parameters ?? {} });
  const isSummarized = ['on', 'true', 'yes', '1'].includes(
    String(parameters['summarize_wal']).toLowerCase(),
  );
  const first = new Map<string, string>();
  const at = 'spec.backup.drill';
  const drill = backup?.drill ?? {};
  const findings = [
    ...checkTime('spec.update.window', update?.window ?? {}),
    ...checkTime(at, drill),
    ...checkServer(at, drill, names),
  ];
  if (drill.remote === true && (archive === undefined || !('remote' in archive))) {
    const message = 'an off-site restore drill requires an off-site destination';
    const hint = 'configure `archive.remote`, or set `remote: false`';
    findings.push(createFieldError(`${at}.remote`, message, hint));
  }
  const ofSchedules = (backup?.schedules ?? []).flatMap((schedule, index) => {
    if (schedule === undefined) return [];
    const at = `spec.backup.schedules[${index}]`;
    return [
      ...checkName(at, schedule, first),
      ...checkTime(at, schedule),
      ...checkServer(at, schedule, names),
      ...checkMethod(at, schedule, isSummarized),
    ];
  });
  return [...ofSchedules, ...findings];
}

function checkName(
  at: string,
  { name }: ScheduleDraft,
  first: Map<string, string>,
): ValidationFinding[] {
  if (name === undefined) return [];
  const duplicatePath = first.get(name);
  if (duplicatePath === undefined) {
    first.set(name, at);
    return [];
  }
  const message = `schedule ${name} is already declared at ${duplicatePath}`;
  return [createFieldError(`${at}.name`, message, 'give each schedule a unique name')];
}

function checkTime(
  at: string,
  { schedule, timeZone }: Pick<ScheduleDraft, 'schedule' | 'timeZone'>,
): ValidationFinding[] {
  const because = schedule === undefined ? null : validateCronExpression(schedule);
  const findings: ValidationFinding[] = [];
  if (because !== null) {
    const message = `invalid schedule ${quoteForMessage(schedule ?? '')}: ${because}`;
    const hint = 'use a cron expression, such as "0 2 * * *" for daily at 02:00';
    findings.push(createFieldError(`${at}.schedule`, message, hint));
  }
  if (timeZone !== undefined && !isTimeZone(timeZone)) {
    const message = `unknown time zone ${quoteForMessage(timeZone)}`;
    const hint = 'use an IANA name, such as Europe/Berlin or UTC';
    findings.push(createFieldError(`${at}.timeZone`, message, hint));
  }
  return findings;
}

function checkServer(
  at: string,
  { server }: Pick<ScheduleDraft, 'server'>,
  names: ReadonlySet<string | undefined>,
): ValidationFinding[] {
  // Skip the check if any server has an invalid name, because the schedule might refer to that
  // server.
  if (server === undefined || names.size === 0 || names.has(undefined)) return [];
  if (names.has(server)) return [];
  const known = [...names].sort().join(', ');
  const hint = `specify a declared server (${known}), or remove this field`;
  return [createFieldError(`${at}.server`, `unknown server ${quoteForMessage(server)}`, hint)];
}

function checkMethod(
  at: string,
  { method, incremental }: ScheduleDraft,
  isSummarized: boolean,
): ValidationFinding[] {
  if (incremental !== true) return [];
  if (method === 'dump' || method === 'snapshot') {
    const hint = 'remove this field, or set `method: base`';
    return [createFieldError(`${at}.incremental`, `a ${method} cannot be incremental`, hint)];
  }
  if (isSummarized) return [];
  const message = 'WAL summarization is disabled, so this schedule will take full backups';
  const hint = 'set `summarize_wal: on` under spec.postgres.parameters';
  return [createFieldWarning(`${at}.incremental`, message, hint)];
}
