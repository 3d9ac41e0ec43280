/** Finds the PascalCase string literals in `src`, which include all reasons and condition types. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';

const SOURCE = join(__dirname, '../../src');

export interface Literal {
  /** Relative to `src`. */
  readonly path: string;
  readonly node: ts.StringLiteralLike;
}

export function findLiterals(path: string, text: string): readonly Literal[] {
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

export const SOURCE_LITERALS = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts'))
  .flatMap((path) => findLiterals(path, readFileSync(join(SOURCE, path), 'utf8')));

/** Returns the literals in the declaration of a type. */
export const listUnionMembers = (type: string): readonly string[] =>
  SOURCE_LITERALS.filter(
    ({ node }) => ts.findAncestor(node, ts.isTypeAliasDeclaration)?.name.text === type,
  ).map(({ node }) => node.text);

export const isCompared = ({ parent }: ts.Node): boolean =>
  ts.isBinaryExpression(parent) && /^[!=]==$/.test(parent.operatorToken.getText());

const COMMAND_SOURCES = [
  'cli/',
  'endpoint/',
  'core/reporting/doctor/',
  'core/reconcile/git/poll.ts',
  'core/reporting/init/',
  'adapters/package/',
];

/** Whether a file plays no part in evaluating conditions. */
export const isCommandSource = (path: string): boolean =>
  COMMAND_SOURCES.some((prefix) => path.startsWith(prefix));
