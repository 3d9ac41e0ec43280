import { expect } from 'chai';
import { dumpEachDatabase, type DatabaseRow } from '../../../src/instance/backup/dump-databases';
import fc from '../../support/properties';

const changes = fc.uniqueArray(
  fc.record({
    step: fc.integer({ min: 2, max: 14 }),
    kind: fc.constantFrom('rename', 'swap', 'close', 'drop'),
    at: fc.nat(2),
  }),
  { maxLength: 4, selector: ({ step }) => step },
);

describe('a dump of databases that change meanwhile', () => {
  it('contains each database under a name of its own, or states why not', async () => {
    const property = fc.asyncProperty(changes, async (planned) => {
      const rows = new Map<number, DatabaseRow>(
        [0, 1, 2].map((n) => [n, { folder: `${n}`, name: `db${n}`, lacking: null }]),
      );
      const files = new Map<string, string>();
      let steps = 0;
      const advance = (): Promise<DatabaseRow[]> => {
        steps += 1;
        const { kind, at = -1 } = planned.find(({ step }) => step === steps) ?? {};
        const [row, other] = [rows.get(at), rows.get(at + 1)];
        if (row === undefined || kind === 'drop') rows.delete(at);
        else if (kind === 'close') rows.set(at, { ...row, lacking: 'closed' });
        else {
          rows.set(at, { ...row, name: `renamed${steps}` });
          if (kind === 'swap' && other !== undefined) {
            rows.set(at + 1, { ...other, name: row.name });
          }
        }
        return Promise.resolve([...rows.values()]);
      };
      const outcomes = await dumpEachDatabase({
        list: advance,
        dump: async ({ folder, name }) => {
          const found = (await advance()).find((each) => each.name === name);
          if (found?.lacking !== null) throw new Error('could not connect');
          files.set(folder, `${found.folder} ${name}`);
        },
        discard: ({ folder }) => Promise.resolve(void files.delete(folder)),
        onProgress: () => undefined,
      });
      expect(outcomes).to.have.length(3);
      for (const { folder, name, lacking } of outcomes) {
        expect(files.get(folder)).to.equal(lacking === null ? `${folder} ${name}` : undefined);
        if (rows.get(Number(folder))?.lacking === null) expect(lacking).to.be.null;
      }
      const names = outcomes.flatMap(({ name, lacking }) => (lacking === null ? name : []));
      expect(new Set(names).size).to.equal(names.length);
    });
    await fc.assert(property, { numRuns: 500 });
  });
});
