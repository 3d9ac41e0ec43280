/**
 * Reasons are plain strings, and several conditions pass on the code of an arbitrary error. To
 * avoid missing a new reason, this test treats every PascalCase string in the source as one, unless
 * it is explicitly excluded in non-reasons.ts.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import ts from 'typescript';
import { readPage } from '../support/doc-pages';
import { DIRECTORIES_WITHOUT_REASONS, NON_REASONS } from './non-reasons';

const SOURCE = join(__dirname, '../../src');

interface Literal {
  readonly path: string;
  readonly node: ts.StringLiteralLike;
}

function findLiterals(path: string, text: string): readonly Literal[] {
  const found: Literal[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isStringLiteralLike(node) && /^[A-Z]+[a-z0-9][A-Za-z0-9]*$/.test(node.text)) {
      found.push({ path, node });
    }
    ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
  return found;
}

const literals = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts'))
  .filter((path) => !DIRECTORIES_WITHOUT_REASONS.some((prefix) => path.startsWith(prefix)))
  .flatMap((path) => findLiterals(path, readFileSync(join(SOURCE, path), 'utf8')));

const conditionTypes = literals
  .filter(
    ({ node }) => ts.findAncestor(node, ts.isTypeAliasDeclaration)?.name.text === 'ConditionType',
  )
  .map(({ node }) => node.text);

/** Reasons that any condition can have. The page on conditions explains them. */
const SHARED_REASONS = [
  ...['AsDeclared', 'NotConfigured', 'AwaitingFirstRun', 'AwaitingEvidence', 'NotReported'],
  ...['NoDataYet', 'ServerUnavailable', 'EvidenceMissing', 'EvidenceStale', 'EvaluationFailed'],
];

/** The runbooks for code that does not name its condition. The first match applies. */
const RUNBOOKS_BY_PATH: readonly (readonly [RegExp, readonly string[]])[] = [
  [/\/git\/|^operator\//, ['SourceFollowed']],
  [/^adapters\/swarm\//, ['SourceFollowed', 'ObjectsReady']],
  [/\/(remote|off-site)\//, ['OffSiteCopy', 'RestoreDrill', 'ServerErrors']],
  [/\/restore\//, ['RestoreDrill', 'OffSiteCopy', 'ServerErrors']],
  [/^instance\/archive\//, ['WalArchived', 'ServerErrors']],
  [/^instance\/backup\//, ['BackupRecent', 'ServerErrors']],
  [/^instance\/|^adapters\/postgres\//, ['ServersReady', 'ServerErrors']],
  [/^core\/failover\/switchover/, ['PrimaryAsDeclared']],
  [/^core\/backup\//, ['BackupRecent']],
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
  const named = /^core\/(rules|conditions)\//.test(path) ? findConditions(node) : [];
  const byPath = RUNBOOKS_BY_PATH.find(([pattern]) => pattern.test(path))?.[1];
  const runbooks = named.length > 0 ? named : (byPath ?? [...conditionTypes, 'ServerErrors']);
  return runbooks.map((name) => `docs/runbooks/${name}.md`);
}

const isCompared = ({ parent }: ts.Node): boolean =>
  ts.isBinaryExpression(parent) && /^[!=]==$/.test(parent.operatorToken.getText());

const findUndocumented = (candidates: readonly Literal[]): readonly string[] =>
  candidates
    .filter(({ node }) => !conditionTypes.includes(node.text) && !isCompared(node))
    .filter(({ node }) => !NON_REASONS.includes(node.text))
    .filter(
      (each) => !findPages(each).some((page) => readPage(page).includes(`\`${each.node.text}\``)),
    )
    .map(({ path, node }) => `${path}: ${node.text}`);

describe('runbooks', () => {
  it('explain every condition reason', () => {
    expect(conditionTypes).to.include.members(['Ready', 'WorkersHealthy']);
    const missing = [...new Set(findUndocumented(literals))];
    const hint = `add these to a runbook or to non-reasons.ts:\n${missing.join('\n')}\n`;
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
    ['a new error code in a new directory', 'new/file.ts', "fail('DiskMelted')"],
    [
      "a reason from another condition's runbook",
      'core/rules/new.ts',
      "raise({ type: 'Ready', reason: 'SubnetTaken' })",
    ],
  ] as const;
  for (const [title, path, text] of cases) {
    it(`detects ${title}`, () => {
      expect(findUndocumented(findLiterals(path, text))).to.have.length(1);
    });
  }

  it('excludes only strings that still occur in the source', () => {
    const present = new Set(literals.map(({ node }) => node.text));
    expect(NON_REASONS.filter((name) => !present.has(name))).to.deep.equal([]);
  });
});
