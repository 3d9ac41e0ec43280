/** Chooses the settings to try after a failed start. */
import { parameterRequiresRestart } from './parameter-changes';
import { GENERATED_FILE_HEADER } from './settings';

/** These parameters protect data, can change with a reload, and never prevent a start. */
const PROTECTIVE_PARAMETERS = [
  'fsync',
  'full_page_writes',
  'synchronous_commit',
  'recovery_min_apply_delay',
];

/**
 * Lists the versions of `pgswarm.conf` to try in turn if `current` fails. `kept` dates from the last
 * successful start, and can be months old. Reloads since then are therefore undone only as a last resort.
 */
export function listFallbackSettings(
  kept: string,
  current: string,
  version: number,
): readonly string[] {
  const revert = (isReverted: (name: string) => boolean): string => {
    const lines = [
      ...listAssignments(kept).filter((line) => isReverted(nameOf(line))),
      ...listAssignments(current).filter((line) => !isReverted(nameOf(line))),
    ];
    // The last assignment of a name wins.
    const effective = new Map(lines.map((line) => [nameOf(line), line]));
    return [GENERATED_FILE_HEADER, ...[...effective.values()].toSorted(), ''].join('\n');
  };
  const fallbacks = new Set([
    // An extension's parameter may require a restart too.
    revert((name) => name.includes('.') || parameterRequiresRestart(name, version)),
    revert((name) => !PROTECTIVE_PARAMETERS.includes(name)),
  ]);
  fallbacks.delete(revert(() => false));
  return [...fallbacks];
}

const listAssignments = (text: string): readonly string[] =>
  text.split('\n').filter((line) => line !== '' && !line.startsWith('#'));

const nameOf = (line: string): string => line.slice(0, line.indexOf(' '));
