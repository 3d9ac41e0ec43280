/**
 * Formats the part of `pgswarm status` that lists failed conditions, conditions that could not be
 * checked, warnings, and normal progress.
 */
import { getConditionSummary } from '../../core/reporting/conditions/summaries';
import { AWAITING_EVIDENCE_REASON } from '../../core/reporting/conditions/tracking';
import { SERVER_UNAVAILABLE_REASON } from '../../core/model/condition-result';
import { type Condition, type ClusterStatus } from '../../core/reporting/status';
import { wrapText, type TextStyler } from './output';
import { formatAge } from './quantity-text';
import { type ClusterWarning } from '../../core/reporting/conditions/warnings';

export function formatConditions(
  { inProgress = [], ...status }: ClusterStatus,
  now: Date,
  paint: TextStyler,
): readonly string[] {
  const isProblem = ({ reason }: ClusterWarning): boolean => !inProgress.includes(reason);
  const conditions = status.conditions.filter(isProblem);
  const progress = [...status.conditions, ...status.warnings].filter((each) => !isProblem(each));
  // Collect the conditions that could not be checked. They are shown grouped by cause, because one
  // unavailable server affects many conditions.
  const unknown = conditions.filter(
    ({ reason }) => reason === SERVER_UNAVAILABLE_REASON || reason === AWAITING_EVIDENCE_REASON,
  );
  const failed = conditions.filter((each) => each.status === 'False' && !unknown.includes(each));
  const texts = failed.map((each) => getConditionSummary(each) + each.message);
  const distinct = failed.filter((_, index) => texts.indexOf(texts[index] ?? '') === index);
  const labelled = (label: string, text: string): string =>
    wrapText(`${paint('warn', label)}: ${text}`, 2).trimStart();
  return [
    ...distinct.map((each) => formatFailedCondition(each, now, paint)),
    ...[...new Set(unknown.map(({ message }) => message))].map((message) => {
      const types = unknown.filter((each) => each.message === message).map(({ type }) => type);
      return labelled('Could not check', `${types.join(', ')} (${message})`);
    }),
    ...status.warnings.filter(isProblem).map(({ message }) => labelled('Warning', message)),
    ...new Set(progress.map(({ message }) => wrapText(`In progress: ${message}`, 2).trimStart())),
  ];
}

/** Formats a failed condition with its headline, cause and runbook. */
export function formatFailedCondition(
  { type, reason, message, since }: Condition,
  now: Date,
  paint: TextStyler,
): string {
  const age = since === undefined ? '' : ` (for ${formatAge(since, now)})`;
  return [
    wrapText(
      `${paint('warn', 'Warning')}: ${getConditionSummary({ type, reason })}${age}`,
      2,
    ).trimStart(),
    wrapText(message, 2),
    paint('dim', wrapText(`Runbook: docs/runbooks/${type}.md (${reason})`, 2)),
  ].join('\n');
}
