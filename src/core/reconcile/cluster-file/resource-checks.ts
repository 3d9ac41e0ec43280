/**
 * Validates resource limits and reservations, and checks that PostgreSQL's memory settings fit the
 * limit.
 */
import type { SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  fieldPath,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import { parseSize } from '../../base/quantities';

/** The minimum memory that PostgreSQL and the instance manager need to start. */
const MEMORY_MIN = 256 * 1024 ** 2;

export function checkResources({ resources, postgres, ulimits }: SpecDraft): ValidationFinding[] {
  const at = 'spec.resources';
  const { limits = {}, reservations = {} } = resources ?? {};
  const memory = memoryOf(`${at}.limits.memory`, limits.memory);
  const reserved = memoryOf(`${at}.reservations.memory`, reservations.memory);
  const findings = [...memory.findings, ...reserved.findings];
  if (exceeds(reserved.bytes, memory.bytes)) {
    findings.push(moreThanLimit(`${at}.reservations.memory`));
  }
  if (exceeds(reservations.cpus, limits.cpus)) {
    findings.push(moreThanLimit(`${at}.reservations.cpus`));
  }
  if (ulimits?.nofile === -1) {
    const message = 'Linux does not allow an unlimited number of open files';
    findings.push(createFieldError('spec.ulimits.nofile', message, 'use a limit such as 65536'));
  }
  if (memory.bytes === undefined) return findings;
  return [...findings, ...checkBuffers(memory.bytes, postgres?.parameters ?? {})];
}

const exceeds = (value: number | undefined, limit: number | undefined): boolean =>
  value !== undefined && limit !== undefined && value > limit;

const moreThanLimit = (at: string): ValidationFinding =>
  createFieldError(
    at,
    'the reservation exceeds the limit',
    'raise the limit or lower the reservation',
  );

function memoryOf(
  at: string,
  text: string | undefined,
): { readonly bytes?: number; readonly findings: readonly ValidationFinding[] } {
  if (text === undefined) return { findings: [] };
  const parsed = parseSize(text);
  if (parsed.kind === 'problem') {
    return { findings: [createFieldError(at, parsed.message, parsed.hint)] };
  }
  if (parsed.value >= MEMORY_MIN) return { bytes: parsed.value, findings: [] };
  const message = 'this is not enough memory to run PostgreSQL';
  return { findings: [createFieldError(at, message, 'use 256MB or more')] };
}

type Parameters = Readonly<Record<string, string | number | boolean | undefined>>;

/**
 * Warns if `shared_buffers` is unset or too large for the memory limit. Neither PostgreSQL nor
 * pgswarm adjusts this parameter automatically.
 */
function checkBuffers(limit: number, parameters: Parameters): ValidationFinding[] {
  const [name = 'shared_buffers', sharedBuffers] =
    Object.entries(parameters).find(([each]) => each.toLowerCase() === 'shared_buffers') ?? [];
  const at = fieldPath('spec.postgres.parameters', name);
  const hint = `typical values for this limit are \`shared_buffers: ${share(limit, 0.25)}\` and \`effective_cache_size: ${share(limit, 0.75)}\``;
  if (sharedBuffers === undefined) {
    const message =
      'shared_buffers is not set, so PostgreSQL uses 128MB regardless of the memory limit';
    return [createFieldWarning(at, message, hint)];
  }
  // A value without a unit is a number of 8 kB pages.
  const parsed = parseSize(
    typeof sharedBuffers === 'number' ? `${sharedBuffers * 8}kB` : String(sharedBuffers),
  );
  if (parsed.kind === 'problem' || parsed.value <= limit / 2) return [];
  const comparison = parsed.value > limit ? 'exceeds' : 'is more than half of';
  const message = `${String(sharedBuffers)} ${comparison} the memory limit, so PostgreSQL may run out of memory and be killed`;
  return [createFieldWarning(at, message, hint)];
}

const share = (limit: number, part: number): string =>
  `${Math.floor((limit * part) / 1024 ** 2)}MB`;
