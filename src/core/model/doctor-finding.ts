/** An issue reported by `pgswarm doctor`, with its impact and a suggested fix. */
import { type Reason } from '../base/reasons';

/**
 * An error prevents pgswarm or a cluster from working, a warning is a risk, and a note is
 * informational.
 */
export type Severity = 'error' | 'warning' | 'note';

export interface DoctorFinding {
  readonly severity: Severity;
  /** A stable CamelCase identifier. */
  readonly code: Reason;
  /** A sentence that describes the problem. */
  readonly what: string;
  /** The impact on pgswarm. */
  readonly why: string;
  /** The suggested fix, or null if `why` already covers it. */
  readonly remedy: string | null;
}

/** The severities, from most to least severe. */
export const SEVERITIES: readonly Severity[] = ['error', 'warning', 'note'];

/** Joins names into an English list, such as `n1, n2 and n3`. */
export function joinWithAnd(names: readonly string[]): string {
  const last = names.at(-1) ?? '';
  return names.length < 2 ? last : `${names.slice(0, -1).join(', ')} and ${last}`;
}
