/** Formats the running and waiting operations for `pgswarm status`. */
import { type OperationKind } from '../../core/model/types/operations';
import { type ClusterStatus } from '../../core/reporting/status';

/** The status describes these elsewhere, together with their commands. */
const SHOWN_ELSEWHERE: readonly OperationKind[] = [
  'pause',
  'import',
  'undecidedUpgrade',
  'rollback',
];

export const formatOperations = ({ operations }: ClusterStatus): readonly string[] =>
  operations
    .filter(({ kind }) => !SHOWN_ELSEWHERE.includes(kind))
    .map(
      ({ state, description, waitsFor, cancel }) =>
        `${state}: ${description}${waitsFor === undefined ? '' : `, after ${waitsFor}`}. ${cancel}`,
    );
