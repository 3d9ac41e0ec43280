/**
 * Replays recordings from support reports and expects the same decisions. A recorded decision that
 * was wrong should be corrected and covered by its own test.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { PROTOCOL_0_5_0 } from '../../../src/core/model/protocol';
import {
  replayDecisions,
  type DecisionRecording,
  type ReplayedDecision,
} from '../../../src/core/reconcile/leader-memory/recording';
import { isEquivalent } from '../../replay/compare';
import { readRecordings } from '../../replay/read';

const FOLDER = join(__dirname, '../../replay/recordings');

/** The recordings predate these rules, which act where the recorded operator did nothing, or precede its step. */
const isNewBookkeeping = ({ rule, recorded }: ReplayedDecision): boolean =>
  (['primary-position-store', 'members-record', 'contract-offer', 'retention-record'].includes(
    rule,
  ) &&
    recorded.steps === 0) ||
  (rule === 'contract-offer' && recorded.rule === 'contract-widen') ||
  (rule === 'retention-record' && recorded.rule === 'switchover-begin');

/** The recorded servers predate 0.5.0, which would stop every other rule. */
const withSupportedServers = (recording: DecisionRecording): DecisionRecording =>
  JSON.parse(JSON.stringify(recording), (key, value: unknown) =>
    key === 'protocol' ? PROTOCOL_0_5_0 : value,
  ) as DecisionRecording;

describe('operator recordings', () => {
  for (const file of readdirSync(FOLDER)) {
    it(`lead to the same decisions: ${file}`, () => {
      const decisions = readRecordings(join(FOLDER, file))
        .map(withSupportedServers)
        .flatMap(replayDecisions);
      expect(decisions).to.not.be.empty;
      const different = decisions.filter((each) => !isEquivalent(each) && !isNewBookkeeping(each));
      expect(different.slice(0, 3)).to.deep.equal([]);
    });
  }
});
