/** Stores a proposed spec exactly once, even if an election in the Swarm hides the result of a write. */
import { hasErrorCode } from '../core/base/errors';
import { specRecordName } from '../core/base/names';
import { type SpecRecord } from '../core/model/spec/spec';
import { acceptSpec, type AcceptSpecResult, type SpecSubmission } from '../operator/accept-spec';
import { retryDuringElection } from './election';
import { type CliPorts } from './ports';
import { type SpecProposal } from './proposal';
import { storeNewClusterSpec } from './subnet-claim';

type Expectation = Pick<SpecSubmission, 'replaces'>;

export async function storeProposal(
  ports: CliPorts,
  proposal: SpecProposal,
  expected: Expectation,
): Promise<AcceptSpecResult> {
  let attempts = 0;
  return await retryDuringElection(ports, () => {
    attempts += 1;
    return attempts === 1 ? write(ports, proposal, expected) : repeatWrite(ports, proposal);
  });
}

function write(
  ports: CliPorts,
  { record, outcome }: SpecProposal,
  expected: Expectation,
): Promise<AcceptSpecResult> {
  const { spec, document, source, appliedAt } = record;
  const submission = { spec, document, source, digest: null, now: appliedAt, ...expected };
  return outcome === 'created'
    ? storeNewClusterSpec(ports, submission)
    : acceptSpec(ports.connect().store, submission);
}

/** The failed write may have taken effect, and another user may have replaced that spec since. */
async function repeatWrite(ports: CliPorts, proposal: SpecProposal): Promise<AcceptSpecResult> {
  const { record, outcome, before } = proposal;
  try {
    return await write(ports, proposal, { replaces: before ?? 0 });
  } catch (error) {
    if (!hasErrorCode(error, 'GenerationChanged')) throw error;
    const stored = await ports
      .connect()
      .store.read<SpecRecord>(specRecordName(record.spec.cluster));
    if (stored === null || identifyWrite(stored.value) !== identifyWrite(record)) throw error;
    return { outcome, generation: stored.value.generation };
  }
}

const identifyWrite = ({ appliedAt, source, document }: SpecRecord): string =>
  JSON.stringify([appliedAt, source, document]);
