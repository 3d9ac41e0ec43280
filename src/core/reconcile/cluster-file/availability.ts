/**
 * Checks that a spec can deliver the availability and durability it requests, given its number of
 * standbys, failover candidates and synchronous replication settings.
 */
import {
  checkDelayedStandbys,
  declaresDelayedStandby,
  delayedStandbyNames,
} from './delayed-checks';
import { readSynchronous, type SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  fieldPath,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import { DEFAULTS } from '../../model/spec/generated';
import { findClosestMatch } from '../../base/suggestions';
import { checkUpstreams } from './upstream-checks';
import { describeUnsafeCommitMode } from '../../model/spec/unprotected-commits';
import { pluralize } from '../../base/plural';
import { formatParameterValue } from '../../databases/parameter-values';

/** Validates `replication` and `failover` against the declared servers. */
export function checkHighAvailabilitySpec(spec: SpecDraft): ValidationFinding[] {
  return [
    ...checkDelayedStandbys(spec),
    ...checkUpstreams(spec),
    ...checkNumber(spec),
    ...checkCommits(spec),
    ...checkPriorities(spec),
    ...checkCandidates(spec),
    ...checkFailback(spec),
  ];
}

const modeOf = ({ failover }: SpecDraft): string => failover?.mode ?? DEFAULTS.failover.mode;

/**
 * Returns the server names, or null if any name is missing or invalid. References to servers cannot
 * be checked against an incomplete list.
 */
function namesOf({ servers }: SpecDraft): readonly string[] | null {
  const names = (servers ?? []).flatMap((server) => server?.name ?? []);
  return names.length > 0 && names.length === servers?.length ? names : null;
}

// ── synchronous replication ──────────────────────────────────────────────────────────────────

function checkNumber({ servers, replication }: SpecDraft): ValidationFinding[] {
  const at = 'spec.replication.synchronous.number';
  const { number, durability } = readSynchronous(replication?.synchronous) ?? {};
  if (number === undefined || servers === undefined || servers.length === 0) return [];
  const standbys = servers.filter((server) => !declaresDelayedStandby(server)).length - 1;
  if (standbys < 0) return [];
  if (number > standbys) return [tooMany(at, number, standbys)];
  if (number < standbys || durability !== 'required') return [];
  const all = pluralize(standbys, 'the only standby', `each of the ${standbys} standbys`);
  return [
    createFieldWarning(
      at,
      `${all} must acknowledge every commit, so all writes block whenever a standby is unavailable`,
      'reduce `number`, add a server, or set `durability: preferred`',
    ),
  ];
}

function tooMany(at: string, number: number, standbys: number): ValidationFinding {
  const wanted = pluralize(number, 'a standby', `${number} standbys`);
  const message = `synchronous replication requires ${wanted}, but ${standbys === 0 ? 'none' : `only ${standbys}`} ${standbys > 1 ? 'are' : 'is'} eligible`;
  const hint =
    standbys === 0
      ? 'remove `replication.synchronous`, or add a server'
      : `set \`number\` to ${standbys}${standbys === 1 ? '' : ' or less'}, or add servers`;
  return createFieldError(at, message, hint);
}

/**
 * Warns if the cluster-wide `synchronous_commit` setting weakens synchronous replication. Per-role
 * and per-database overrides are intentionally ignored here, because `pgswarm plan` reports the
 * risk that they pose.
 */
function checkCommits(spec: SpecDraft): ValidationFinding[] {
  const { replication, postgres, servers = [], sharedStorage } = spec;
  if (replication?.synchronous === false || servers.length < 2 || sharedStorage !== undefined) {
    return [];
  }
  return Object.entries(postgres?.parameters ?? {}).flatMap(([name, value]) => {
    if (name.toLowerCase() !== 'synchronous_commit' || value === undefined) return [];
    const text = formatParameterValue(value).toLowerCase();
    const consequence = describeUnsafeCommitMode(text);
    if (consequence === null) return [];
    const message = `${consequence}, so a failover may lose commits despite synchronous replication`;
    const hint = `remove this parameter; sessions that can tolerate data loss can run: SET synchronous_commit = ${text}`;
    return [createFieldWarning(fieldPath('spec.postgres.parameters', name), message, hint)];
  });
}

// ── failover candidates ──────────────────────────────────────────────────────────────────────

function checkPriorities(spec: SpecDraft): ValidationFinding[] {
  const names = namesOf(spec);
  if (names === null) return [];
  return Object.keys(spec.failover?.priorities ?? {})
    .filter((name) => !names.includes(name))
    .map((name) => {
      const suggestion = findClosestMatch(name, names);
      const hint =
        suggestion === null
          ? `specify one of the servers in spec.servers: ${[...names].sort().join(', ')}`
          : `did you mean \`${suggestion}\`?`;
      const at = fieldPath('spec.failover.priorities', name);
      return createFieldError(at, `unknown server ${quoteForMessage(name)}`, hint);
    });
}

function checkCandidates(spec: SpecDraft): ValidationFinding[] {
  const { primary, failover } = spec;
  const standbys = namesOf(spec)?.filter((name) => name !== primary) ?? [];
  if (primary === undefined || standbys.length === 0 || modeOf(spec) !== 'automatic') return [];
  const delayed = delayedStandbyNames(spec);
  if (standbys.every((name) => delayed.includes(name))) {
    return [
      createFieldWarning(
        'spec.servers',
        `all standbys are delayed, so none can be promoted automatically if ${primary} fails`,
        'add a streaming standby without a delay, or set `failover.mode: manual`',
      ),
    ];
  }
  const ready = standbys.filter((name) => !delayed.includes(name));
  if (ready.some((name) => failover?.priorities?.[name] !== 0)) return [];
  return [
    createFieldWarning(
      'spec.failover.priorities',
      `all standbys have priority 0, so none can be promoted automatically if ${primary} fails`,
      'give a standby a higher priority, or set `mode: manual`',
    ),
  ];
}

function checkFailback(spec: SpecDraft): ValidationFinding[] {
  if (spec.failover?.failback !== 'auto' || modeOf(spec) === 'automatic') return [];
  return [
    createFieldWarning(
      'spec.failover.failback',
      'automatic failback has no effect without automatic failover',
      'remove this field, or set `mode: automatic`',
    ),
  ];
}
