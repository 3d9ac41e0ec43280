import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { truncateFileHash } from '../../../src/core/backups/archive/stored-files';
import {
  areVersionsInConflict,
  RESERVED_HISTORY,
} from '../../../src/core/postgres/reserved-timeline';
import {
  removeMissedTimelines,
  removeUnusedReservations,
  reserveTimelines,
} from '../../../src/instance/postgres/reserved-timelines';

describe('the placeholder of a reserved timeline', () => {
  it('does not conflict with the real history file', () => {
    const hash = truncateFileHash(createHash('sha256').update(RESERVED_HISTORY).digest('hex'));
    expect(areVersionsInConflict([hash, 'real'])).to.equal(false);
    expect(areVersionsInConflict([hash, 'real', 'other'])).to.equal(true);
  });

  it('replaces no file, and is removed only if no timeline follows it', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'pgswarm-reserved-'));
    const wal = join(directory, 'pg_wal');
    try {
      mkdirSync(wal);
      writeFileSync(join(wal, '00000003.history'), 'real');
      await reserveTimelines(directory, 1, 5);
      expect(readdirSync(wal)).to.have.length(4);
      await removeUnusedReservations(directory);
      expect(readdirSync(wal).map((name) => readFileSync(join(wal, name), 'utf8'))).to.deep.equal([
        RESERVED_HISTORY,
        'real',
      ]);
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

describe('a stopped server that is about to be promoted', () => {
  const FILES = {
    '00000002.history': '1\t0/5000000\tfailover\n',
    '00000003.history': '1\t0/3000000\tfailover\n',
    // A failed start can restore a segment of a timeline that the server cannot follow.
    '000000030000000000000004': '',
  };
  const CASES = [
    ['every history that it can follow', '0/3000000', 3, ['00000002.history', '00000003.history']],
    ['no history whose fork it has passed', '0/4000000', 3, ['00000002.history']],
    ['no history at all if it has passed every fork', '0/6000000', 4, []],
    ['the history of a timeline that is not reserved', '0/6000000', 2, ['00000003.history']],
  ] as const;
  for (const [title, lsn, reserved, kept] of CASES) {
    it(`keeps ${title}`, async () => {
      const directory = mkdtempSync(join(tmpdir(), 'pgswarm-reserved-'));
      const wal = join(directory, 'pg_wal');
      try {
        mkdirSync(wal);
        for (const [name, text] of Object.entries(FILES)) writeFileSync(join(wal, name), text);
        await removeMissedTimelines(directory, { timeline: 1, lsn }, reserved);
        expect(readdirSync(wal).filter((name) => name.endsWith('.history'))).to.deep.equal(kept);
      } finally {
        rmSync(directory, { recursive: true });
      }
    });
  }
});
