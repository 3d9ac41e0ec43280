/**
 * In a Swarm every PostgreSQL has an address of its own and the same port; here it is the other way
 * round. What an instance is told of its upstream is changed on the way, and nothing else.
 */
import {
  type HeartbeatResponse,
  type NotLeaderResponse,
  type Report,
} from '../../../src/core/protocol';
import { assignmentDigest } from '../../../src/operator/cluster/heartbeat-handler';
import { type Operator } from '../../../src/operator/operator';

type Question = Parameters<Operator['waitForChange']>[1];

export class Detour {
  readonly #operator: Operator;
  readonly #portOf: (server: string) => number;
  /** The operator's own digests, by those of what the instances were told. */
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

  /** Who hears that something may have changed reports at once, and not with the next heartbeat. */
  ask(): void {
    for (const ended of this.#waiting) ended.abort(new DOMException('asked', 'TimeoutError'));
  }
}

const isUpstream = (value: unknown): value is { readonly server: string } =>
  typeof value === 'object' && value !== null && 'server' in value && 'slot' in value;
