import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { readLatestDivergence } from '../../../src/instance/rejoin/diverged-wal';

describe('saved diverged WAL', () => {
  it("is found among a user's files", async () => {
    const volume = mkdtempSync(join(tmpdir(), 'pgswarm-diverged-'));
    try {
      const folder = join(volume, 'diverged/20261121T143000.123Z-tl1-0-5A2C1B0');
      mkdirSync(folder, { recursive: true });
      writeFileSync(join(folder, 'loss.json'), '{ "transactions": 3 }');
      writeFileSync(`${folder}.tar`, '');
      expect(await readLatestDivergence(volume)).to.deep.equal({ transactions: 3 });
    } finally {
      rmSync(volume, { recursive: true });
    }
  });
});
