/** Renders the table of conflicts for the manual. */
import {
  OPERATION_NAMES,
  REQUEST_ACTIONS,
  type OperationKind,
  type RequestKind,
} from '../src/core/model/types/operations';
import { CONFLICTS, type Cell } from '../src/core/availability/operations/table';

const VERDICTS: Readonly<Record<Cell['verdict'], string>> = {
  allow: 'proceeds',
  wait: 'waits',
  refuse: 'is refused',
  cancel: 'ends it',
};

function describeCell({ verdict, because, includesQueued, isPerServer, exception }: Cell): string {
  const scope = [
    ...(includesQueued === true ? [', even if it is only pending'] : []),
    ...(isPerServer === true ? [', if it concerns the same server'] : []),
  ].join('');
  const usual = `${VERDICTS[verdict]}${scope}: ${because}`;
  return exception === undefined
    ? usual
    : `${usual}. While ${exception.phases.join(' or ')}, it ${describeCell(exception.cell)}`;
}

/** Operations with the same cell share a line. Those that simply allow the request are omitted. */
function renderRequest(request: RequestKind): string {
  const groups = new Map<string, string[]>();
  for (const [kind, cell] of Object.entries(CONFLICTS[request])) {
    if (cell.verdict === 'allow' && cell.exception === undefined) continue;
    const text = describeCell(cell);
    groups.set(text, [...(groups.get(text) ?? []), OPERATION_NAMES[kind as OperationKind]]);
  }
  const action = REQUEST_ACTIONS[request];
  return [
    `## ${action.charAt(0).toUpperCase()}${action.slice(1)}`,
    '',
    '| During | The request |',
    '| --- | --- |',
    ...[...groups].map(([text, names]) => `| ${names.join(', ')} | ${text} |`),
  ].join('\n');
}

export const renderOperations = (): string => `# Conflicts between operations

Generated from \`src/core/availability/operations/table.ts\` by \`npm run generate\`.

Each section shows what happens to a request while another operation is running. The request
proceeds during any operation that is not listed. A change from the cluster file or from a schedule
is never refused; it waits. \`pgswarm status\` lists the running and waiting operations, and says how
to cancel each.

Automatic failover does not wait for these operations, except while the cluster is paused, is held
after a rollback, or has its primary stopped for a restore or a major upgrade.

${(Object.keys(REQUEST_ACTIONS) as RequestKind[]).map(renderRequest).join('\n\n')}
`;
