/** Reads the result of the operator leader's last poll of the Git repository. */
import { OperatingError } from '../../core/base/errors';
import { describeGitPoll, type GitPoll } from '../../core/reconcile/git/poll';
import { type CliPorts } from '../ports';
import { queryLeaderWithRetry } from './leader';

const RETRY_INTERVAL_MS = 500;

/** Returns null if there is no result, also if no operator answers, which callers report anyway. */
export async function findLastGitPoll({ connect }: CliPorts): Promise<GitPoll | null> {
  try {
    return (await connect().operator.git())?.last ?? null;
  } catch (error) {
    if (error instanceof OperatingError) return null;
    throw error;
  }
}

/** Waits for the first poll, and prints its result. */
export async function reportFirstGitPoll(ports: CliPorts, seconds: number): Promise<void> {
  const { output, clock } = ports;
  const deadlineMs = clock.monotonicMs() + seconds * 1000;
  do {
    const status = await queryLeaderWithRetry(ports, () => ports.connect().operator.git());
    if (status === null) return;
    if (status.last !== undefined) {
      output.print(`\n${describeGitPoll(status.last).join('\n')}`);
      return;
    }
  } while (clock.monotonicMs() < deadlineMs && (await clock.pause(RETRY_INTERVAL_MS)));
  output.note(
    'The operator has not read the Git repository yet. For the result, run: pgswarm doctor',
  );
}
