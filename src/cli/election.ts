/** A manager that fails or returns causes an election, during which Swarm rejects all requests. */
import { hasErrorCode } from '../core/base/errors';
import { type CliPorts } from './ports';

const ELECTION_WAIT_MS = 40_000;
const ELECTION_POLL_MS = 1000;
const WAIT_NOTE = `The Swarm is not responding, and may be electing a leader. Retrying for up to ${ELECTION_WAIT_MS / 1000} s.`;

/**
 * Repeats the action until the Swarm has a leader. A write can take effect although it fails, so
 * the action must be safe to repeat.
 */
export async function retryDuringElection<T>(
  { clock, output }: CliPorts,
  action: () => Promise<T>,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + ELECTION_WAIT_MS;
  for (let isFirst = true; ; isFirst = false) {
    try {
      return await action();
    } catch (error) {
      const mayWait =
        hasErrorCode(error, 'SwarmWithoutLeader', 'DockerTimeout') &&
        clock.monotonicMs() < deadlineMs;
      if (mayWait && isFirst) output.note(WAIT_NOTE);
      if (!mayWait || !(await clock.pause(ELECTION_POLL_MS))) throw error;
    }
  }
}
