/**
 * Checks that each reason is explained in the runbook of the condition that reports it. Several
 * conditions pass on the code of an arbitrary error, so the location of the code determines the
 * runbook.
 */
import { expect } from 'chai';
import ts from 'typescript';
import { readPage } from '../support/doc-pages';
import {
  findLiterals,
  isCommandSource,
  isCompared,
  listUnionMembers,
  SOURCE_LITERALS,
  type Literal,
} from './source-literals';

const conditionTypes = listUnionMembers('ConditionType');
const conditionReasons = listUnionMembers('ConditionReason');

/** Reasons that any condition can have. The page on conditions explains them. */
const SHARED_REASONS = [
  ...['AsDeclared', 'NotConfigured', 'AwaitingFirstRun', 'AwaitingEvidence', 'NotReported'],
  ...['NoDataYet', 'ServerUnavailable', 'EvidenceMissing', 'EvidenceStale', 'EvaluationFailed'],
];

/** The runbooks for code that does not name its condition. The first match applies. */
const RUNBOOKS_BY_PATH: readonly (readonly [RegExp, readonly string[]])[] = [
  [/\/git\/|^operator\//, ['SourceFollowed']],
  [/^adapters\/swarm\//, ['SourceFollowed', 'ObjectsReady']],
  [/\/(stores|off-site)\//, ['OffSiteCopy', 'RestoreDrill', 'ServerErrors']],
  [/\/restore\//, ['RestoreDrill', 'OffSiteCopy', 'ServerErrors']],
  [/^instance\/archive\//, ['WalArchived', 'ServerErrors']],
  [/^instance\/backup\//, ['BackupRecent', 'ServerErrors']],
  [/^instance\/|^adapters\/postgres\//, ['ServersReady', 'ServerErrors']],
  [/\/failover\/switchover/, ['PrimaryAsDeclared']],
  [/^core\/backups\/[^/]+$/, ['BackupRecent']],
];

/** The conditions that the nearest enclosing code raises or checks. */
function findConditions(node: ts.Node): readonly string[] {
  const callee = ts.isCallExpression(node) ? node.expression.getText() : null;
  const helper = node
    .getSourceFile()
    .statements.find((each) => callee !== null && each.getText().startsWith(`const ${callee} =`));
  const text = node.getText() + (helper?.getText() ?? '');
  const named = conditionTypes.filter((type) =>
    new RegExp(`type: '${type}'|const (check)?${type}:`, 'i').test(text),
  );
  return named.length > 0 || ts.isSourceFile(node) ? named : findConditions(node.parent);
}

/** The pages of which at least one must explain the reason. */
function findPages({ path, node }: Literal): readonly string[] {
  if (SHARED_REASONS.includes(node.text)) return ['docs/manual/conditions.md'];
  const named = /^core\/\w+\/(rules|conditions)\//.test(path) ? findConditions(node) : [];
  const byPath = RUNBOOKS_BY_PATH.find(([pattern]) => pattern.test(path))?.[1];
  const runbooks = named.length > 0 ? named : (byPath ?? [...conditionTypes, 'ServerErrors']);
  return runbooks.map((name) => `docs/runbooks/${name}.md`);
}

const findUndocumented = (candidates: readonly Literal[]): readonly string[] =>
  candidates
    .filter(({ node }) => conditionReasons.includes(node.text) && !isCompared(node))
    .filter(({ path }) => path !== 'core/base/reasons.ts' && !isCommandSource(path))
    .filter(
      (each) => !findPages(each).some((page) => readPage(page).includes(`\`${each.node.text}\``)),
    )
    .map(({ path, node }) => `${path}: ${node.text}`);

describe('runbooks', () => {
  it('explain every condition reason', () => {
    expect(conditionTypes).to.include.members(['Ready', 'WorkersHealthy']);
    expect(conditionReasons).to.include.members(['AsDeclared', 'WalMissing']);
    const missing = [...new Set(findUndocumented(SOURCE_LITERALS))];
    const hint = `add these to a runbook:\n${missing.join('\n')}\n`;
    expect(missing.length, hint).to.equal(0);
  });

  it('link to the server errors if their condition passes them on', () => {
    for (const type of ['Ready', 'ServersReady', 'RestoreDrill', 'WalArchived', 'OffSiteCopy']) {
      expect(readPage(`docs/runbooks/${type}.md`), type).to.include('(ServerErrors.md)');
    }
  });
});

describe('the search for undocumented reasons', () => {
  const cases = [
    ["an error code from another subject's runbook", 'instance/backup/new.ts', "fail('GitDenied')"],
    [
      "a reason from another condition's runbook",
      'core/reconcile/rules/new.ts',
      "raise({ type: 'Ready', reason: 'SubnetTaken' })",
    ],
  ] as const;
  for (const [title, path, text] of cases) {
    it(`detects ${title}`, () => {
      expect(findUndocumented(findLiterals(path, text))).to.have.length(1);
    });
  }
});
