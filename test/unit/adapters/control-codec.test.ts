import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import {
  assignmentDigest,
  decodeHeartbeatResponse,
  decodeObservation,
  decodeRecording,
  decodeReport,
  encodeHeartbeatResponse,
  encodeObservation,
  encodeRecording,
  encodeReport,
} from '../../../src/adapters/control/codec';
import { recorded } from '../../contract/recorded';

const RECORDINGS = join(__dirname, '../../replay/recordings');

describe('the codec of the control protocol', () => {
  const { observation } = recorded('cluster').situation;

  it('reads a report of 0.5.0, and sends the same bytes', () => {
    const prospect = { id: 'r1', isPossible: true, words: 'from backup b1' };
    const sent = { ...observation.reports['pg1']!.report, prospect, prospectProgress: 'reading' };
    const report = decodeReport(sent);
    expect(report.currentAssignment).to.include({ task: 'primary', term: 1 });
    expect(report).to.include({ scratchRestore: null, restoreCheckProgress: 'reading' });
    expect(report.restoreFeasibility).to.include({ id: 'r1', isPossible: true });
    expect(report).to.not.have.any.keys('obeys', 'prospect', 'prospectProgress', 'rehearsal');
    expect(JSON.stringify(encodeReport(report))).to.equal(JSON.stringify(sent));
  });

  describe('an assignment of 0.5.0', () => {
    const assignment =
      '{"term":2,"rehearsal":{"id":"d1"},"prospect":{"id":"r1"},"later":1,"reportEveryMs":1000}';
    const sent = `{"assignment":${assignment},"leaseMs":null}`;
    const response = decodeHeartbeatResponse(JSON.parse(sent));

    it('is read, and sent with the same bytes', () => {
      expect(response.assignment.scratchRestore?.id).to.equal('d1');
      expect(response.assignment.plannedRestore?.id).to.equal('r1');
      expect(JSON.stringify(encodeHeartbeatResponse(response))).to.equal(sent);
    });

    it('has the digest that 0.5.0 computes', () => {
      const digest = createHash('sha256').update(assignment).digest('hex');
      expect(assignmentDigest(response.assignment)).to.equal(digest);
    });
  });

  it('converts the reports in an observation', () => {
    const decoded = decodeObservation(observation);
    expect(decoded.reports['pg2']?.report.currentAssignment?.task).to.equal('standby');
    expect(decoded).to.have.property('primaryTaskSinceMs');
    expect(JSON.stringify(encodeObservation(decoded))).to.equal(JSON.stringify(observation));
  });

  it('converts every report in a recording', () => {
    const file = join(RECORDINGS, readdirSync(RECORDINGS)[0]!);
    const [line = ''] = gunzipSync(readFileSync(file)).toString().split('\n');
    const recording = decodeRecording(JSON.parse(line));
    expect(line).to.include('"obeys":');
    expect(JSON.stringify(recording)).to.not.match(/"(obeys|obeying|prospect)":/);
    expect(JSON.stringify(encodeRecording(recording))).to.include('"obeys":');
  });

  it('leaves a body that is not an object for the caller to refuse', () => {
    expect([null, 'text', 1].map(decodeReport)).to.deep.equal([null, 'text', 1]);
  });
});
