/** Checks the project's ESLint configuration against comparisons of LSNs without their timelines. */
import { expect } from 'chai';
import { ESLint } from 'eslint';

const CASES: readonly (readonly [code: string, problem: string | null])[] = [
  ["import { compareLsn as order } from './lsn';", 'raw'],
  ["export { lsnToBytes } from './lsn';", 'raw'],
  ["import * as all from './lsn'; all.lsnToBytes(x);", 'raw'],
  ['standby.replayedLsn >= primary.lsn;', 'order'],
  ["(standby?.receivedLsn ?? '0/0') < barrier;", 'order'],
  ['a.stopLsn.localeCompare(b.stopLsn);', 'order'],
  ['standby.replayedLsn === primary.lsn;', 'equal'],
  ['({ lsn }, { endLsn }) => lsn !== endLsn;', 'equal'],
  ['a.timeline === b.timeline && a.lsn === b.lsn;', null],
  ['a.lsn === null;', null],
  ['along(primary).compare(primary.lsn, standby.replayedLsn);', 'foreign'],
  ['const wal = along(a); const { lsn } = b; wal.furthest(a.lsn, lsn);', 'foreign'],
  ['const end = b.lsn ?? a.lsn; along(a).earliest(a.lsn, end);', 'foreign'],
  ['backups.some(({ stopLsn }) => along(a).compare(stopLsn, a.lsn));', 'foreign'],
  ['a.standbys.some(({ sentLsn }) => along(a).compare(sentLsn, a.lsn));', null],
  ['const { receivedLsn } = a; along(a).furthest(a.replayedLsn, receivedLsn);', null],
  ['along({ timeline: 1 }).compare(x, y);', 'invented'],
  ["spanOf({ x, y }, 'x', 'y');", 'invented'],
  ['const { compare } = along(a);', 'detached'],
];

describe('the linter rule for WAL positions', () => {
  const eslint = new ESLint();
  for (const [code, problem] of CASES) {
    it(`${problem === null ? 'accepts' : 'rejects'} ${code}`, async () => {
      for (const folder of ['core/postgres', 'adapters', 'instance', 'operator', 'cli']) {
        const [result] = await eslint.lintText(code, { filePath: `src/${folder}/example.ts` });
        const found = result!.messages.filter(
          ({ ruleId }) => ruleId === null || ruleId === 'pgswarm/wal-positions',
        );
        expect(found.map(({ messageId }) => messageId)).to.deep.equal(
          problem === null ? [] : [problem],
        );
      }
    });
  }
});
