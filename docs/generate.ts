/**
 * Generates the reference pages for rules, state machines, commands and metrics. Run it with
 * `npm run generate`. The tests in test/tidy check that the pages are up to date.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AnyStateNode } from 'xstate';
import { RULES } from '../src/core/reconcile/decide';
import { type Rule, type RuleSection } from '../src/core/reconcile/rules/rule';
import { renderCliReference } from '../src/cli/reference';
import { createClusterStateMachine } from '../src/operator/cluster/cluster-machine';
import { lifecycleMachine } from '../src/instance/lifecycle-machine';
import { renderOperations } from './operations-reference';
import { renderMetrics } from './metrics-reference';

const ROOT = join(__dirname, '..');

export interface GeneratedDocument {
  /** The path relative to the package root. */
  readonly path: string;
  readonly text: string;
}

export const generateDocuments = (): readonly GeneratedDocument[] => [
  { path: 'docs/reference/rules.md', text: renderRules() },
  { path: 'docs/reference/operations.md', text: renderOperations() },
  { path: 'docs/reference/machines.md', text: renderMachines() },
  { path: 'docs/reference/cli.md', text: renderCliReference() },
  { path: 'docs/reference/metrics.md', text: renderMetrics() },
];

const SECTIONS: Readonly<Record<RuleSection, string>> = {
  deletion: 'These rules delete a cluster. No other rules act during a deletion.',
  rollback: 'These rules protect the data after the state record or a volume was rolled back.',
  safety: 'These rules check the preconditions for all other actions.',
  failover: 'These rules detect a failed primary and choose its replacement.',
  switchover: 'These rules complete or abort a change of primary before other work continues.',
  contract:
    'These rules maintain the lease settings and record the results of a change of primary.',
  synchronous: 'These rules select the synchronous standbys and maintain the durability guarantee.',
  members: 'These rules keep a server where its data is, and remove it once it is not needed.',
  objects: "These rules reconcile the cluster's Swarm networks, secrets and services.",
  images: 'These rules check that the nodes have a new image before it is rolled out.',
  import: 'These rules open a cluster after an import, and run its cutover.',
  upgrade: 'These rules rehearse, perform and undo a PostgreSQL major upgrade.',
  bootstrap: 'These rules start the first primary, from empty or existing volumes.',
  configuration: 'These rules roll out settings and images to running servers.',
  maintenance: 'These rules carry out maintenance requests for individual servers.',
  servers: 'These rules monitor the servers of a running cluster.',
  storage: 'These rules place volumes on host paths and volume drivers.',
  endpoints: 'These rules manage the endpoint services, if the spec declares an endpoint.',
  keys: 'These rules replace keys and passwords during a root key rotation.',
  archive: 'These rules monitor WAL archiving, off-site copies and disk space.',
  restore: 'These rules run an in-place restore until a user accepts or undoes it.',
  backup: 'These rules run manual and scheduled backups.',
  request: 'These rules handle user requests when no other work takes precedence.',
};

/** Consecutive rules that belong to the same section. */
interface Group {
  readonly section: RuleSection;
  readonly rules: readonly Rule[];
}

function groupBySection(rules: readonly Rule[]): readonly Group[] {
  return rules.reduce<readonly Group[]>((groups, rule) => {
    const last = groups.at(-1);
    if (last?.section !== rule.section) {
      return [...groups, { section: rule.section, rules: [rule] }];
    }
    return [...groups.slice(0, -1), { ...last, rules: [...last.rules, rule] }];
  }, []);
}

function renderRules(): string {
  const sections = groupBySection(RULES).map(({ section, rules }, index, groups) => {
    const isFirst = groups.findIndex((group) => group.section === section) === index;
    const rows = rules.map(
      ({ id, about }) =>
        `| ${RULES.findIndex((rule) => rule.id === id) + 1} | \`${id}\` | ${about} |`,
    );
    return [
      `## ${section}${isFirst ? '' : ', continued'}`,
      '',
      ...(isFirst ? [SECTIONS[section], ''] : []),
      '| | Rule | Description |',
      '| --: | --- | --- |',
      ...rows,
    ].join('\n');
  });
  return `# Operator rules

Generated from \`src/core/reconcile/rules\` by \`npm run generate\`.

The operator evaluates these rules in order. The first rule that returns steps determines the
decision. A waiting rule can raise a condition, and later rules can still act unless it blocks them.
If no rule matches, the decision is \`steady\`. Rule IDs are stable across releases, and appear in
logs, events and JSON output.

${sections.join('\n\n')}
`;
}

function renderMachines(): string {
  const cluster = createClusterStateMachine({
    observe: () => Promise.resolve('done'),
    decide: () => ({ hasSteps: false }),
    apply: () => Promise.resolve('done'),
    failed: () => 'transient',
  });
  return `# State machines

Generated from the machine definitions by \`npm run generate\`. The machines take their actions from
\`decide\` (the operator, see [the rules](rules.md)) or \`chooseNextAction\` (the instance manager).

## Operator reconciliation loop (one per cluster)

${renderStateDiagram(cluster)}

## Instance manager lifecycle (one per server)

${renderStateDiagram(lifecycleMachine)}
`;
}

/** Renders a Mermaid state diagram with one arrow for each transition that has a target. */
function renderStateDiagram({ root }: { readonly root: AnyStateNode }): string {
  const arrows = [...Object.values(root.states), root].flatMap((node) =>
    [...[...node.transitions.values()].flat(), ...(node.always ?? [])].flatMap((transition) =>
      (transition.target ?? []).map((target) => {
        const guard = typeof transition.guard === 'string' ? ` [${transition.guard}]` : '';
        return `  ${node === root ? 'anyState' : node.key} --> ${target.key}: ${formatEventLabel(String(transition.eventType))}${guard}`;
      }),
    ),
  );
  const initial = root.initial.target[0]?.key ?? '';
  const lines = ['stateDiagram-v2', `  [*] --> ${initial}`, ...new Set(arrows)];
  return ['```mermaid', ...lines, '```'].join('\n');
}

/** Converts an internal xstate event name to a readable label. */
function formatEventLabel(text: string): string {
  if (text.startsWith('xstate.done')) return 'done';
  if (text.startsWith('xstate.error')) return 'failed';
  const delay = /^xstate\.after\.([^.]+)/.exec(text)?.[1];
  if (delay !== undefined) return `after ${delay}`;
  return text === '' ? 'immediately' : text;
}

if (require.main === module) {
  for (const { path, text } of generateDocuments()) {
    const file = join(ROOT, path);
    writeFileSync(file, text);
    process.stdout.write(`${path}: ${String(readFileSync(file, 'utf8').length)} characters\n`);
  }
}
