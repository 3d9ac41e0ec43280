/** Messages and records must not depend on the logic of the features that they describe. */
import { expect } from 'chai';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import ts from 'typescript';

const CORE = join(__dirname, '../../src/core');
const MESSAGES_AND_RECORDS = ['model/protocol/index.ts', 'model/state.ts', 'model/spec/spec.ts'];

/** These functions only construct or convert the type that their module defines. */
const ALLOWED_FUNCTIONS = ['postgres/lsn.ts', 'model/state.ts'];

const read = (file: string): string => readFileSync(join(CORE, file), 'utf8');

const listImports = (file: string): readonly string[] =>
  ts.preProcessFile(read(file)).importedFiles.map(({ fileName }) => {
    const path = join(CORE, dirname(file), fileName);
    return relative(CORE, existsSync(`${path}.ts`) ? `${path}.ts` : join(path, 'index.ts'));
  });

const containsLogic = (node: ts.Node): boolean =>
  ts.isClassLike(node) ||
  ts.isCallExpression(node) ||
  (ts.isFunctionLike(node) && 'body' in node) ||
  ts.forEachChild(node, containsLogic) === true;

const isLeaf = (file: string): boolean =>
  ALLOWED_FUNCTIONS.includes(file) ||
  !containsLogic(ts.createSourceFile(file, read(file), ts.ScriptTarget.Latest));

describe('message and record types', () => {
  it('import only modules of types and constants, directly or indirectly', () => {
    const chains = new Map(MESSAGES_AND_RECORDS.map((file) => [file, file]));
    const offenders: string[] = [];
    // The iteration includes the entries that it adds.
    for (const [file, chain] of chains) {
      if (!isLeaf(file)) {
        offenders.push(chain);
        continue;
      }
      for (const next of listImports(file)) {
        if (!chains.has(next)) chains.set(next, `${chain} → ${next}`);
      }
    }
    expect(offenders, "move the imported types to the feature's types.ts").to.deep.equal([]);
    expect([...chains.keys()]).to.include('model/types/backup.ts');
  });
});
