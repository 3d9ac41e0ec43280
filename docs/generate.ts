/**
 * Generates the reference pages for rules, state machines, commands and metrics. Run it with
 * `npm run generate`. The tests in test/tidy check that the pages are up to date.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type AnyStateNode } from 'xstate';
import { RULES } from '../src/core/reconcile/decide';
import { RULE_GROUPS } from '../src/core/reconcile/rules/order';
import { roleChangeMachine } from '../src/core/reconcile/transitions/role-change-machine';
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

function renderRules(): string {
  const sections = RULE_GROUPS.map(({ name, why, rules }) =>
    [
      `## ${name}\n\n${why}\n`,
      '| | Rule | Description |',
      '| --: | --- | --- |',
      ...rules.map((rule) => `| ${RULES.indexOf(rule) + 1} | \`${rule.id}\` | ${rule.about} |`),
    ].join('\n'),
  );
  return `# Operator rules

Generated from \`src/core/reconcile/rules\` by \`npm run generate\`.

The operator evaluates these rules in order. The first rule that returns steps determines the
decision. A waiting rule can raise a condition, and later rules can still act unless it blocks them.
If no rule matches, the decision is \`steady\`. Rule IDs are stable across releases, and appear in
logs, events and JSON output. Each group below states why it has its place in the order.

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

Generated from the machine definitions by \`npm run generate\`.
[The architecture](../development/architecture.md#state-machines) explains how they are used.

## Switchover and failover

The state is the phase in the cluster's state record. \`cancel\` ends a role change after a rollback,
or when an in-place restore or a change of the major version replaces the data. \`repairRecord\` follows
a rollback of the state record within the current term.

${renderStateDiagram(roleChangeMachine)}

## Operator reconciliation loop (one per cluster)

${renderStateDiagram(cluster)}

## Instance manager lifecycle (one per server)

${renderStateDiagram(lifecycleMachine)}
`;
}

/** Renders a Mermaid state diagram with one arrow for all transitions between two states. */
function renderStateDiagram({ root }: { readonly root: AnyStateNode }): string {
  const labels = new Map<string, Set<string>>();
  for (const node of [...Object.values(root.states), root]) {
    for (const transition of [...[...node.transitions.values()].flat(), ...(node.always ?? [])]) {
      const guard = typeof transition.guard === 'string' ? ` [${transition.guard}]` : '';
      const label = formatEventLabel(String(transition.eventType)) + guard;
      for (const target of transition.target ?? []) {
        const arrow = `${node === root ? 'anyState' : node.key} --> ${target.key}`;
        labels.set(arrow, (labels.get(arrow) ?? new Set<string>()).add(label));
      }
    }
  }
  const arrows = [...labels].map(([arrow, names]) => `  ${arrow}: ${[...names].join(', ')}`);
  const initial = `  [*] --> ${root.initial.target[0]?.key ?? ''}`;
  return ['```mermaid', 'stateDiagram-v2', initial, ...arrows, '```'].join('\n');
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
