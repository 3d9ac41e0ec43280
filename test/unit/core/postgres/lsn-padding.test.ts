import { expect } from 'chai';
import { parseBackupLabel } from '../../../../src/core/backups/snapshot';
import { normalizeLsn } from '../../../../src/core/postgres/lsn';
import { parseTimelineHistory } from '../../../../src/core/postgres/timelines';

describe('the zero-padded LSNs of PostgreSQL 19', () => {
  it('are read in the notation of earlier versions', () => {
    const padded = ['0/00000000', '10/040000A0', '1/10000000'];
    expect(padded.map(normalizeLsn)).to.deep.equal(['0/0', '10/40000A0', '1/10000000']);
    expect(parseTimelineHistory('1\t0/03000060\tno recovery target specified\n')).to.deep.equal([
      { timeline: 1, endLsn: '0/3000060' },
    ]);
    expect(
      parseBackupLabel('START WAL LOCATION: 0/02000028 (file 2)\nSTART TIMELINE: 1\n'),
    ).to.deep.equal({ timeline: 1, startLsn: '0/2000028' });
  });
});
