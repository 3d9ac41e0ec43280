/** The table of `pgswarm doctor` checks. Each check declares the inputs it needs. */
import { groupBy } from '../../base/group-by';
import { checkMissingRecords } from './lost-records';
import { checkDiskSpace, checkLogLimits } from './disks';
import {
  checkClockSkew,
  checkSecurityOptions,
  createDockerUnreachableFinding,
  checkSwarmMembership,
} from './engine';
import { type DiagnosticData, type DiagnosticResults } from './diagnostics';
import { joinWithAnd, SEVERITIES, type DoctorFinding } from '../../model/doctor-finding';
import { checkFormerDefaults } from './former-defaults';
import { checkNetworkMtu } from './mtu';
import {
  checkManagerAvailability,
  checkManagerCount,
  checkUnpinnedServices,
  checkCriticalNodes,
  checkSwarmLeaderPlacement,
  checkManagerReachability,
} from './managers';
import {
  checkNodeReadiness,
  checkNodeCompatibility,
  checkServerPlacement,
  checkDuplicateHostnames,
} from './nodes';
import { checkOperatorHealth, checkOperatorDeployment, checkServerStartup } from './operators';
import { checkPublishedPorts } from './published-ports';
import { checkStackNetworks } from './stack-networks';
import { checkPortConflicts } from './ports';
import { checkSubnetOverlaps } from './subnets';

type DoctorCheck = (examined: DiagnosticResults) => CheckResult;

type CheckResult =
  | { readonly findings: readonly DoctorFinding[] }
  /** Why an input is missing, or null if the cause is already reported. */
  | { readonly unknown: string | null; readonly description: string };

/**
 * Defines a check. `find` runs only if all required inputs are available. `description` says what
 * the check examines, such as `the number of managers`, and is shown if it has to be skipped.
 */
function defineCheck<Question extends keyof DiagnosticData>(
  description: string,
  needs: readonly Question[],
  find: (known: Pick<DiagnosticData, Question>) => readonly DoctorFinding[],
): DoctorCheck {
  return (examined) => {
    const known: Partial<Record<keyof DiagnosticData, unknown>> = {};
    for (const inputName of needs) {
      const answer = examined[inputName];
      if ('unknown' in answer) return { unknown: answer.unknown, description };
      known[inputName] = answer.value;
    }
    return { findings: find(known as Pick<DiagnosticData, Question>) };
  };
}

const CHECKS: readonly DoctorCheck[] = [
  defineCheck('Swarm membership', ['engine'], ({ engine }) => {
    const problem = checkSwarmMembership(engine);
    return problem === null ? [] : [problem];
  }),
  defineCheck('container security options', ['engine', 'operator'], checkSecurityOptions),
  defineCheck('the number of managers', ['nodes'], checkManagerCount),
  defineCheck('unpinned services', ['nodes', 'services', 'tasks'], checkUnpinnedServices),
  defineCheck('manager reachability', ['nodes'], checkManagerReachability),
  defineCheck(
    'Swarm leader placement',
    ['nodes', 'clusters', 'services', 'tasks'],
    checkSwarmLeaderPlacement,
  ),
  defineCheck('manager availability', ['nodes', 'engine'], checkManagerAvailability),
  defineCheck('node status', ['nodes'], checkNodeReadiness),
  defineCheck('duplicate host names', ['nodes'], checkDuplicateHostnames),
  defineCheck('server placement', ['nodes', 'clusters'], checkServerPlacement),
  defineCheck('single points of failure', ['nodes', 'clusters'], checkCriticalNodes),
  defineCheck('subnet overlaps', ['nodes', 'networks', 'clusters'], checkSubnetOverlaps),
  defineCheck(
    'port conflicts',
    ['engine', 'nodes', 'services', 'tasks', 'containers', 'clusters'],
    checkPortConflicts,
  ),
  defineCheck(
    'operator placement',
    ['nodes', 'services', 'tasks', 'clusters'],
    checkOperatorDeployment,
  ),
  defineCheck('published ports', ['services', 'clusters'], checkPublishedPorts),
  defineCheck('default settings', ['clusters'], checkFormerDefaults),
  defineCheck('stack networks', ['networks', 'clusters'], checkStackNetworks),
  defineCheck('cluster records', ['services', 'clusters'], checkMissingRecords),
  defineCheck('server startup', ['nodes', 'services', 'tasks'], checkServerStartup),
  defineCheck('operator health', ['engine', 'operator', 'services'], checkOperatorHealth),
  defineCheck('disk space', ['engine', 'machine'], checkDiskSpace),
  defineCheck('log size limits', ['engine', 'containers'], checkLogLimits),
  defineCheck('clock skew', ['engine'], checkClockSkew),
  defineCheck('network MTU', ['engine', 'machine', 'networks', 'clusters'], checkNetworkMtu),
  defineCheck('node versions and platforms', ['nodes'], checkNodeCompatibility),
];

/** Runs all checks and returns the findings, most severe first. */
export function runDoctorChecks(examined: DiagnosticResults): readonly DoctorFinding[] {
  if ('unknown' in examined.engine) {
    return [createDockerUnreachableFinding(examined.engine.unknown ?? '')];
  }
  const results = CHECKS.map((check) => check(examined));
  const findings = results.flatMap((result) => ('findings' in result ? result.findings : []));
  const skipped = results.flatMap((result) =>
    'unknown' in result && result.unknown !== null ? { ...result, because: result.unknown } : [],
  );
  // Group by cause, because one failure can prevent many checks.
  const unanswered = [...groupBy(skipped, ({ because }) => because)].map(([because, checks]) =>
    skippedChecksFinding(
      because,
      checks.map(({ description }) => description),
    ),
  );
  return SEVERITIES.flatMap((severity) =>
    [...findings, ...unanswered].filter((finding) => finding.severity === severity),
  );
}

/**
 * Reports checks that had to be skipped. This counts as an error, because the operators and the CLI
 * also rely on the Docker requests that failed.
 */
export const skippedChecksFinding = (why: string, subjects: readonly string[]): DoctorFinding => ({
  severity: 'error',
  code: 'NotAnswered',
  what: `A Docker request failed, so these checks were skipped: ${joinWithAnd(subjects)}.`,
  why,
  remedy: null,
});
