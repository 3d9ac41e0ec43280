/** Checks that the project's ESLint configuration enforces the order of the layers in src/core. */
import { expect } from 'chai';
import { ESLint } from 'eslint';

const CASES: readonly (readonly [file: string, code: string, problem: string | null])[] = [
  ['swarm/storage/a.ts', "import { x } from '../services/b';", null],
  ['swarm/storage/a.ts', "import { x } from '../../model/state';", null],
  ['swarm/storage/a.ts', "import { x } from '../../backups/b';", 'backward'],
  ['model/a.ts', "import { type X } from '../reporting/status';", 'backward'],
  ['model/a.ts', "export { x } from '../reporting/status';", 'backward'],
  ['model/a.ts', "export * from '../reporting';", 'backward'],
  ['model/a.ts', "type X = import('../reporting/status').X;", 'backward'],
  ['reporting/a.ts', "import { x } from '../../endpoint/main';", 'outside'],
  ['a.ts', 'export const x = 1;', 'misplaced'],
  ['other/a.ts', 'export const x = 1;', 'misplaced'],
];

describe('the linter rule for layers', () => {
  const eslint = new ESLint();
  for (const [file, code, problem] of CASES) {
    it(`${problem === null ? 'accepts' : 'rejects'} ${code} in ${file}`, async () => {
      const [result] = await eslint.lintText(code, { filePath: `src/core/${file}` });
      const found = result!.messages.filter(
        ({ ruleId }) => ruleId === null || ruleId === 'core/layers',
      );
      expect(found.map(({ messageId }) => messageId)).to.deep.equal(
        problem === null ? [] : [problem],
      );
    });
  }
});
