import { expect } from 'chai';
import { getConditionSummary } from '../../../../src/core/reporting/conditions/summaries';
import { type Reason } from '../../../../src/core/base/reasons';

const headline = (type: string, reason: Reason): string => getConditionSummary({ type, reason });

describe('getConditionHeadline', () => {
  it('depends on both the type and the reason', () => {
    expect(headline('DataVolume', 'FillingUp')).to.equal('data volume is filling up');
    expect(headline('DataVolume', 'RoomGone')).to.equal('data volume is full');
    expect(headline('ArchiveVolume', 'FillingUp')).to.equal('archive volume is filling up');
  });

  it('does not claim a failure when evidence is missing', () => {
    expect(headline('WalArchived', 'EvidenceStale')).to.equal('could not check WAL archiving');
    expect(headline('WalArchived', 'Creating')).to.equal('cluster is being created');
  });

  it('falls back to the type for an unknown reason', () => {
    expect(headline('WalArchived', 'NewReason' as Reason)).to.equal('archiving is failing');
  });

  it('names an unknown type', () => {
    expect(headline('NewType', 'FillingUp')).to.equal('condition NewType is false');
  });
});
