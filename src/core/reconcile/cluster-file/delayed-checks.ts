/** Validates the settings for delayed standbys. */
import type { ServerDraft, SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  fieldPath,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import { DEFAULTS } from '../../model/spec/generated';
import { parseDuration } from '../../base/quantities';

/** Whether `applySpecDefaults` would treat the server as a delayed standby. */
export function declaresDelayedStandby(server: ServerDraft | undefined): boolean {
  return server !== undefined && delayFields(server).length > 0;
}

/** Returns the names of the delayed standbys. Entries with a missing name are skipped. */
export const delayedStandbyNames = ({ servers }: SpecDraft): readonly string[] =>
  (servers ?? []).flatMap((server) => (declaresDelayedStandby(server) ? (server?.name ?? []) : []));

export function checkDelayedStandbys(spec: SpecDraft): ValidationFinding[] {
  return (spec.servers ?? []).flatMap((server, index) => {
    if (server === undefined) return [];
    const at = `spec.servers[${index}]`;
    return [
      ...checkHotStandby(at, server),
      ...(declaresDelayedStandby(server)
        ? [...checkPromotionSettings(server, spec), ...checkArchiveTimeout(at, server, spec)]
        : []),
    ];
  });
}

/** The fields that make a server a delayed standby, formatted for messages. */
function delayFields({ replication, applyDelay }: ServerDraft): readonly string[] {
  const delay = applyDelay === undefined ? null : parseDuration(applyDelay);
  return [
    ...(replication === 'archive' ? ['`replication: archive`'] : []),
    ...(delay?.kind === 'value' && delay.value > 0 ? [`\`applyDelay: ${applyDelay ?? ''}\``] : []),
  ];
}

/**
 * Checks that hot standby is enabled on a streaming standby, because pgswarm runs queries to
 * monitor it.
 */
function checkHotStandby(
  at: string,
  { replication, hotStandby }: ServerDraft,
): ValidationFinding[] {
  if (hotStandby !== false || replication === 'archive') return [];
  const message = 'a streaming standby requires hot standby, because it may have to be promoted';
  return [
    createFieldError(
      `${at}.hotStandby`,
      message,
      'remove this field, or set `replication: archive`',
    ),
  ];
}

/**
 * Checks that a delayed standby is not the declared primary and does not have a positive failover
 * priority.
 */
function checkPromotionSettings(
  server: ServerDraft,
  { primary, failover }: SpecDraft,
): ValidationFinding[] {
  const { name } = server;
  if (name === undefined) return [];
  const why = `${name} has ${delayFields(server).join(' and ')}`;
  const findings: ValidationFinding[] = [];
  if (name === primary) {
    const message = `${why}, so it is a delayed standby and cannot be the primary`;
    const hint = "choose a different primary, or remove this server's delayed standby settings";
    findings.push(createFieldError('spec.primary', message, hint));
  }
  if ((failover?.priorities?.[name] ?? 0) > 0) {
    const message = `${why}, so it is never promoted automatically`;
    const at = fieldPath('spec.failover.priorities', name);
    findings.push(createFieldError(at, message, 'remove the priority, or set it to 0'));
  }
  return findings;
}

function checkArchiveTimeout(
  at: string,
  { name, replication }: ServerDraft,
  { archive }: SpecDraft,
): ValidationFinding[] {
  const timeout = parseDuration(archive?.timeout ?? DEFAULTS.archive.timeout);
  const isUnbounded = timeout.kind === 'value' && timeout.value === 0;
  if (replication !== 'archive' || !isUnbounded) return [];
  const message = `${name ?? 'this server'} receives only complete WAL segments, so it may lag by days when write activity is low`;
  return [
    createFieldWarning(
      `${at}.replication`,
      message,
      'set `archive.timeout` to a nonzero value, such as 5m',
    ),
  ];
}
