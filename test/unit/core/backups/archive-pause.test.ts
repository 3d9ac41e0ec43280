import { expect } from 'chai';
import {
  archivePauseRemainingMs,
  MAX_ARCHIVE_PAUSE_MS,
} from '../../../../src/core/backups/archive/pause';
import { type ArchivePausesByServer } from '../../../../src/core/model/types/archive';

const pauses: ArchivePausesByServer = {
  pg1: { until: '2026-01-01T12:30:00.000Z', by: 'ada' },
  pg2: { until: '2026-03-01T00:00:00.000Z', by: 'ada' },
};

describe('an archiving pause', () => {
  for (const [server, now, leftMs] of [
    ['pg1', '2026-01-01T12:00:00.000Z', 30 * 60_000],
    ['pg1', '2026-01-01T12:29:59.999Z', 1],
    ['pg1', '2026-01-01T12:30:00.000Z', null],
    ['pg1', '2026-01-02T00:00:00.000Z', null],
    // The requester's clock was wrong.
    ['pg2', '2026-01-01T12:00:00.000Z', MAX_ARCHIVE_PAUSE_MS],
    ['pg3', '2026-01-01T12:00:00.000Z', null],
  ] as const) {
    it(`of ${server} at ${now} has ${leftMs} ms left`, () => {
      expect(archivePauseRemainingMs(pauses, server, now)).to.equal(leftMs);
    });
  }
});
