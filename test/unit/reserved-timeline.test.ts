import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { truncateFileHash } from '../../src/core/archive/stored-files';
import {
  areVersionsInConflict,
  RESERVED_HISTORY,
} from '../../src/core/replication/reserved-timeline';
import {
  removeUnusedReservations,
  reserveTimelines,
} from '../../src/instance/postgres/reserved-timelines';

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
