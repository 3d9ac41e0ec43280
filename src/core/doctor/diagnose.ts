/** The table of `pgswarm doctor` checks. Each check declares the inputs it needs. */
import { findDisk, findLogs } from './disks';
import { findClock, findConfinement, silence, swarmTrouble } from './engine';
import { type Answers, type Examined } from './examined';
import { listed, SEVERITIES, type DoctorFinding } from './finding';
import { findNarrowLink } from './links';
import { findIdleManagers, findManagerNumber, findSwarmLead, findUnreachable } from './managers';
import { findAway, findDifferences, findHomeless, findNamesakes } from './nodes';
import { findAnswer, findOperators, findStuckServers } from './operators';
import { findPorts } from './ports';
import { findOverlaps } from './subnets';

interface Point {
  /** The subject reported as unknown if an input is missing, such as `the number of managers`. */
  readonly about: string;
  readonly look: (examined: Examined) => Looked;
}

type Looked =
  | { readonly findings: readonly DoctorFinding[] }
  /** Why an input is missing, or null if the cause is already reported. */
  | { readonly unknown: string | null };

/** Defines a check. `find` runs only if all required inputs are available. */
function point<Question extends keyof Answers>(
  about: string,
  needs: readonly Question[],
  find: (known: Pick<Answers, Question>) => readonly DoctorFinding[],
): Point {
  return {
    about,
    look: (examined) => {
      const known: Partial<Record<keyof Answers, unknown>> = {};
      for (const question of needs) {
        const answer = examined[question];
        if ('unknown' in answer) return { unknown: answer.unknown };
        known[question] = answer.value;
      }
      return { findings: find(known as Pick<Answers, Question>) };
    },
  };
}

const POINTS: readonly Point[] = [
  point('Swarm membership', ['engine'], ({ engine }) => {
    const trouble = swarmTrouble(engine);
    return trouble === null ? [] : [trouble];
  }),
  point('container security options', ['engine', 'operator'], findConfinement),
  point('the number of managers', ['nodes'], findManagerNumber),
  point('manager reachability', ['nodes'], findUnreachable),
  point('Swarm leader placement', ['nodes', 'clusters'], findSwarmLead),
  point('manager availability', ['nodes', 'engine'], findIdleManagers),
  point('node status', ['nodes'], findAway),
  point('duplicate host names', ['nodes'], findNamesakes),
  point('server placement', ['nodes', 'clusters'], findHomeless),
  point('subnet overlaps', ['nodes', 'networks', 'clusters'], findOverlaps),
  point(
    'port conflicts',
    ['engine', 'nodes', 'services', 'tasks', 'containers', 'clusters'],
    findPorts,
  ),
  point('operator placement', ['nodes', 'services', 'tasks', 'clusters'], findOperators),
  point('server startup', ['nodes', 'services', 'tasks'], findStuckServers),
  point('operator health', ['engine', 'operator', 'services'], findAnswer),
  point('disk space', ['engine', 'machine'], findDisk),
  point('log size limits', ['engine', 'containers'], findLogs),
  point('clock skew', ['engine'], findClock),
  point('network MTU', ['engine', 'machine', 'networks', 'clusters'], findNarrowLink),
  point('node versions and platforms', ['nodes'], findDifferences),
];

/** Runs all checks and returns the findings, most severe first. */
export function diagnose(examined: Examined): readonly DoctorFinding[] {
  if ('unknown' in examined.engine) return [silence(examined.engine.unknown ?? '')];
  const looked = POINTS.map(({ about, look }) => ({ about, result: look(examined) }));
  const findings = looked.flatMap(({ result }) => ('findings' in result ? result.findings : []));
  const missing = looked.flatMap(({ about, result }) =>
    'unknown' in result && result.unknown !== null ? [{ about, because: result.unknown }] : [],
  );
  // Group by cause, because one failure can prevent many checks.
  const reasons = [...new Set(missing.map(({ because }) => because))];
  const unanswered = reasons.map((because) =>
    unansweredFor(
      because,
      missing.filter((each) => each.because === because).map(({ about }) => about),
    ),
  );
  return SEVERITIES.flatMap((severity) =>
    [...findings, ...unanswered].filter((finding) => finding.severity === severity),
  );
}

/** This is an error because the operators and the CLI depend on the same Docker requests. */
const unansweredFor = (because: string, abouts: readonly string[]): DoctorFinding => ({
  severity: 'error',
  code: 'NotAnswered',
  what: `A Docker request failed, so these checks were skipped: ${listed(abouts)}.`,
  why: because,
  remedy: null,
});
