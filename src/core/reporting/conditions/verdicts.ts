/** Evaluates all cluster conditions, independently of which rule produced the current decision. */
import { collectRuleFindings, type Decision } from '../../reconcile/decide';
import { errorMessage } from '../../base/errors';
import { type ClusterView } from '../../model/situation';
import { checkClientsServed, checkDataIntact, checkTransactionAge } from './activity';
import {
  checkPrimaryAsDeclared,
  checkReady,
  checkServersReady,
  checkSynchronousReplication,
} from './availability';
import { checkCertificateValid } from './certificate';
import {
  checkDatabasesReady,
  checkEndpointReady,
  checkObjectsReady,
  checkGitSync,
  checkSpecValid,
  checkUpToDate,
} from './declaration';
import {
  checkBackupRecent,
  checkOffSiteCopy,
  checkRecoveryWindow,
  checkRestoreDrill,
} from './recovery';
import { checkArchiveVolume, checkCollations, checkDataVolume, checkWalArchived } from './storage';
import {
  createFailedResult,
  createInactiveResult,
  pickWorstResult,
  type ConditionCheck,
  type ConditionCheckContext,
  type OperatorProblems,
  type ConditionCheckResult,
  type ConditionType,
} from '../../model/condition-result';
import { checkWorkersHealthy } from './workers';

interface Definition {
  readonly check: ConditionCheck;
  /**
   * The result to report until the cluster has been initialized. The check is skipped during that
   * time.
   */
  readonly whileCreating?: ConditionCheckResult;
  /**
   * If set, the check runs even if a rule reports a failure. By default, the rule's failure is used
   * as the result.
   */
  readonly overridesRules?: true;
  /**
   * Marks a condition that can be False while the cluster still serves clients normally. Commands
   * such as `apply --wait` do not wait for it.
   */
  readonly isAdvisory?: true;
}

const CREATING = createFailedResult('Creating', 'the cluster is being created');
const NO_DATA = createInactiveResult('NoDataYet', 'the cluster has no data yet');

const DEFINITIONS: Readonly<Record<ConditionType, Definition>> = {
  Ready: { check: checkReady, whileCreating: CREATING },
  ObjectsReady: { check: checkObjectsReady },
  ServersReady: { check: checkServersReady, whileCreating: CREATING },
  Synchronous: { check: checkSynchronousReplication, whileCreating: NO_DATA },
  DatabasesReady: { check: checkDatabasesReady, whileCreating: NO_DATA },
  EndpointReady: { check: checkEndpointReady, whileCreating: NO_DATA },
  WalArchived: { check: checkWalArchived, whileCreating: CREATING, isAdvisory: true },
  OffSiteCopy: {
    check: checkOffSiteCopy,
    whileCreating: NO_DATA,
    isAdvisory: true,
    overridesRules: true,
  },
  RecoveryWindow: { check: checkRecoveryWindow, whileCreating: NO_DATA, isAdvisory: true },
  RestoreDrill: { check: checkRestoreDrill, whileCreating: NO_DATA, isAdvisory: true },
  BackupRecent: { check: checkBackupRecent, whileCreating: NO_DATA, isAdvisory: true },
  DataVolume: { check: checkDataVolume, whileCreating: NO_DATA, isAdvisory: true },
  ArchiveVolume: { check: checkArchiveVolume, whileCreating: NO_DATA, isAdvisory: true },
  Collations: { check: checkCollations, whileCreating: NO_DATA, isAdvisory: true },
  UpToDate: { check: checkUpToDate, whileCreating: NO_DATA },
  PrimaryAsDeclared: {
    check: checkPrimaryAsDeclared,
    whileCreating: NO_DATA,
    overridesRules: true,
  },
  SpecValid: { check: checkSpecValid, overridesRules: true },
  SourceFollowed: { check: checkGitSync, isAdvisory: true },
  CertificateValid: { check: checkCertificateValid, whileCreating: NO_DATA, isAdvisory: true },
  WorkersHealthy: { check: checkWorkersHealthy, whileCreating: NO_DATA, isAdvisory: true },
  ClientsServed: { check: checkClientsServed, whileCreating: NO_DATA, isAdvisory: true },
  TransactionAge: { check: checkTransactionAge, whileCreating: NO_DATA, isAdvisory: true },
  DataIntact: { check: checkDataIntact, whileCreating: NO_DATA, isAdvisory: true },
};

const TYPES = Object.keys(DEFINITIONS) as readonly ConditionType[];

/** Conditions that must be True before a command such as `apply --wait` reports success. */
export const REQUIRED_CONDITION_TYPES = TYPES.filter(
  (type) => DEFINITIONS[type].isAdvisory !== true,
);

export const EMPTY_OPERATOR_PROBLEMS: OperatorProblems = { specRefusal: null, failure: null };

export interface EvaluatedCondition extends ConditionCheckResult {
  readonly type: ConditionType;
}

export function evaluateConditions(
  view: ClusterView,
  decision: Decision | null,
  problems: OperatorProblems = EMPTY_OPERATOR_PROBLEMS,
): readonly EvaluatedCondition[] {
  let findings: Decision['findings'] | undefined;
  const getRuleFailure = (type: ConditionType): ConditionCheckResult | null =>
    pickWorstResult(
      (findings ??= collectRuleFindings(view, decision)).map(({ condition, because }) =>
        condition?.type === type ? createFailedResult(condition.reason, because) : null,
      ),
    );
  const context = { ...problems, getRuleFailure };
  return TYPES.map((type) => {
    try {
      return { type, ...evaluateCondition(type, view, context) };
    } catch (error) {
      // Do not rethrow: a malformed report must not interrupt the reconciliation loop.
      return {
        type,
        ...createFailedResult(
          'EvaluationFailed',
          `could not evaluate the condition: ${errorMessage(error)}`,
        ),
      };
    }
  });
}

function evaluateCondition(
  type: ConditionType,
  view: ClusterView,
  context: ConditionCheckContext,
): ConditionCheckResult {
  const { check, whileCreating, overridesRules } = DEFINITIONS[type];
  if (type === 'ObjectsReady' && context.failure !== null) {
    return createFailedResult('StepFailed', context.failure);
  }
  const objection = overridesRules === true ? null : context.getRuleFailure(type);
  if (objection !== null) return objection;
  if (view.situation.record.deletion !== null && !['SpecValid', 'SourceFollowed'].includes(type)) {
    return (type === 'Ready' ? createFailedResult : createInactiveResult)(
      'Deleting',
      'the cluster is being deleted',
    );
  }
  if (view.state.systemIdentifier === null && whileCreating !== undefined) return whileCreating;
  return check(view, context);
}
