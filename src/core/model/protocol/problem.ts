/** The form in which the parts of a report describe a failure. */
import { type Reason } from '../../base/reasons';

export interface ServerProblem {
  /** A stable condition reason, such as `PortInUse`, `DataVolumeFull` or `CloneFailed`. */
  readonly reason: Reason;
  /** States the operation, the affected object, the cause of the failure and the remedy. */
  readonly message: string;
}
