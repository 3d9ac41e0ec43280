/** Coalesces identical requests to the leading operator and caches the response briefly. */
import { type Answer } from '../control/json-http';
import { type Question } from '../control/routes';

export type Ask = (question: Question) => Promise<Answer>;

const LOOK_EVERY_MS = 400;
/**
 * A response is cached for this multiple of the time it took, up to the maximum below. This limits
 * the viewers of one cluster to a tenth of the leader's time, regardless of the number of clusters.
 */
const REST = 9;
const LOOK_EVERY_MAX_MS = 2_000;

interface Look {
  readonly answer: Promise<Answer>;
  /** Expiry time of the cached response. Infinity while the request is pending. */
  freshUntilMs: number;
}

export function sharing(ask: Ask, nowMs: () => number = () => performance.now()): Ask {
  const looks = new Map<string, Look>();
  const look = (question: Question, key: string): Look => {
    const sinceMs = nowMs();
    const answer = ask(question);
    const begun: Look = { answer, freshUntilMs: Infinity };
    const end = (): void => {
      const tookMs = nowMs() - sinceMs;
      begun.freshUntilMs =
        nowMs() + Math.min(Math.max(LOOK_EVERY_MS, REST * tookMs), LOOK_EVERY_MAX_MS);
    };
    // Callers receive any error through `answer`.
    answer.then(end, end);
    looks.set(key, begun);
    return begun;
  };
  return async (question) => {
    for (const [key, { freshUntilMs }] of looks) {
      if (freshUntilMs <= nowMs()) looks.delete(key);
    }
    const key = JSON.stringify(question);
    return await (looks.get(key) ?? look(question, key)).answer;
  };
}
