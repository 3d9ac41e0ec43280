/**
 * Rewrites the upstream address and port in assignments. In a Swarm, servers have different
 * addresses and the same port. In these tests, they share an address and use different ports.
 */
import {
  type HeartbeatResponse,
  type NotLeaderResponse,
  type Report,
} from '../../../src/core/model/protocol';
import { type Operator } from '../../../src/operator/operator';
import { assignmentDigest } from '../../../src/adapters/control/codec';

type Question = Parameters<Operator['waitForChange']>[1];

export class Detour {
  readonly #operator: Operator;
  readonly #portOf: (server: string) => number;
  /** Maps the digest of each rewritten assignment to the digest of the original. */
  readonly #digests = new Map<string, string>();
  readonly #waiting = new Set<AbortController>();

  constructor(operator: Operator, portOf: (server: string) => number) {
    this.#operator = operator;
    this.#portOf = portOf;
  }

  report(report: Report): HeartbeatResponse | NotLeaderResponse {
    const answer = this.#operator.report(report);
    return 'notLeader' in answer ? answer : this.#changed(answer);
  }

  #changed(answer: HeartbeatResponse): HeartbeatResponse {
    const assignment = JSON.parse(JSON.stringify(answer.assignment), (_, value: unknown) =>
      isUpstream(value)
        ? { ...value, address: '127.0.0.1', port: this.#portOf(value.server) }
        : value,
    ) as HeartbeatResponse['assignment'];
    this.#digests.set(assignmentDigest(assignment), assignmentDigest(answer.assignment));
    return { ...answer, assignment };
  }

  async waitForChange(
    cluster: string,
    question: Question,
    signal: AbortSignal,
  ): Promise<HeartbeatResponse | null> {
    const digest = this.#digests.get(question.digest) ?? question.digest;
    const ended = new AbortController();
    signal.addEventListener('abort', () => ended.abort(signal.reason));
    this.#waiting.add(ended);
    const asked = { ...question, digest };
    const news = await this.#operator.waitForChange(cluster, asked, ended.signal);
    this.#waiting.delete(ended);
    return news === null ? null : this.#changed(news);
  }

  /** Ends all long polls, which causes the instance managers to report immediately. */
  ask(): void {
    for (const ended of this.#waiting) ended.abort(new DOMException('asked', 'TimeoutError'));
  }
}

const isUpstream = (value: unknown): value is { readonly server: string } =>
  typeof value === 'object' && value !== null && 'server' in value && 'slot' in value;
