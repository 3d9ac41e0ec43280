/** Evaluates every condition, regardless of which rule acts or blocks. */
import { diagnose, type Decision } from '../decide';
import { messageOf } from '../errors';
import { type ConditionType } from '../rules/rule';
import { type View } from '../situation';
import { primaryAsDeclared, ready, serversReady, synchronous } from './availability';
import { certificateValid } from './certificate';
import {
  databasesReady,
  endpointReady,
  objectsReady,
  sourceFollowed,
  specValid,
  upToDate,
} from './declaration';
import { backupRecent, offSiteCopy, recoveryWindow, restoreDrill } from './recovery';
import { archiveVolume, collations, dataVolume, walArchived } from './storage';
import {
  failed,
  inactive,
  worstOf,
  type Check,
  type CheckContext,
  type Troubles,
  type Verdict,
} from './verdict';
import { workersHealthy } from './workers';

interface Definition {
  readonly check: Check;
  /** Replaces the check until the cluster has been initialized. */
  readonly whileCreating?: Verdict;
  /**
   * Runs the check even if a rule reports a failure. By default, that failure becomes the verdict.
   */
  readonly overridesRules?: true;
  /** The cluster serves clients as declared even if the condition is False. */
  readonly isPrecaution?: true;
}

const CREATING = failed('Creating', 'the cluster is being created');
const NO_DATA = inactive('NoDataYet', 'there is no data yet');

const DEFINITIONS: Readonly<Record<ConditionType, Definition>> = {
  Ready: { check: ready, whileCreating: CREATING },
  ObjectsReady: { check: objectsReady },
  ServersReady: { check: serversReady, whileCreating: CREATING },
  Synchronous: { check: synchronous, whileCreating: NO_DATA },
  DatabasesReady: { check: databasesReady, whileCreating: NO_DATA },
  EndpointReady: { check: endpointReady, whileCreating: NO_DATA },
  WalArchived: { check: walArchived, whileCreating: CREATING, isPrecaution: true },
  OffSiteCopy: {
    check: offSiteCopy,
    whileCreating: NO_DATA,
    isPrecaution: true,
    overridesRules: true,
  },
  RecoveryWindow: { check: recoveryWindow, whileCreating: NO_DATA, isPrecaution: true },
  RestoreDrill: { check: restoreDrill, whileCreating: NO_DATA, isPrecaution: true },
  BackupRecent: { check: backupRecent, whileCreating: NO_DATA, isPrecaution: true },
  DataVolume: { check: dataVolume, whileCreating: NO_DATA, isPrecaution: true },
  ArchiveVolume: { check: archiveVolume, whileCreating: NO_DATA, isPrecaution: true },
  Collations: { check: collations, whileCreating: NO_DATA, isPrecaution: true },
  UpToDate: { check: upToDate, whileCreating: NO_DATA },
  PrimaryAsDeclared: { check: primaryAsDeclared, whileCreating: NO_DATA, overridesRules: true },
  SpecValid: { check: specValid, overridesRules: true },
  SourceFollowed: { check: sourceFollowed, isPrecaution: true },
  CertificateValid: { check: certificateValid, whileCreating: NO_DATA, isPrecaution: true },
  WorkersHealthy: { check: workersHealthy, whileCreating: NO_DATA, isPrecaution: true },
};

const TYPES = Object.keys(DEFINITIONS) as readonly ConditionType[];

/** Conditions that must hold before a waiting command reports success. */
export const REQUIRED_FOR_SERVICE = TYPES.filter((type) => DEFINITIONS[type].isPrecaution !== true);

export const NO_TROUBLES: Troubles = { specRefusal: null, failure: null };

export interface ConditionVerdict extends Verdict {
  readonly type: ConditionType;
}

export function verdictsOf(
  view: View,
  decision: Decision | null,
  troubles: Troubles = NO_TROUBLES,
): readonly ConditionVerdict[] {
  let findings: Decision['findings'] | undefined;
  const objection = (type: ConditionType): Verdict | null =>
    worstOf(
      (findings ??= diagnose(view, decision)).map(({ condition, because }) =>
        condition?.type === type ? failed(condition.reason, because) : null,
      ),
    );
  const context = { ...troubles, objection };
  return TYPES.map((type) => {
    try {
      return { type, ...verdictOf(type, view, context) };
    } catch (error) {
      // A malformed report must not interrupt the control loop, which also tracks conditions.
      return {
        type,
        ...failed('EvaluationFailed', `could not evaluate the condition: ${messageOf(error)}`),
      };
    }
  });
}

function verdictOf(type: ConditionType, view: View, context: CheckContext): Verdict {
  const { check, whileCreating, overridesRules } = DEFINITIONS[type];
  if (type === 'ObjectsReady' && context.failure !== null) {
    return failed('StepFailed', context.failure);
  }
  const objection = overridesRules === true ? null : context.objection(type);
  if (objection !== null) return objection;
  if (view.situation.record.deletion !== null && !['SpecValid', 'SourceFollowed'].includes(type)) {
    return (type === 'Ready' ? failed : inactive)('Deleting', 'the cluster is being deleted');
  }
  if (view.state.systemIdentifier === null && whileCreating !== undefined) return whileCreating;
  return check(view, context);
}
