/** Coalesces identical requests to the operator leader and caches the response briefly. */
import { type JsonResponse } from '../control/json-http';
import { type ApiRequest } from '../control/routes';

export type ApiRequestHandler = (request: ApiRequest) => Promise<JsonResponse>;

const CACHE_MIN_MS = 400;
/**
 * The cache lifetime as a multiple of the time the request took. This limits web UI requests for
 * any one cluster to roughly 10% of the operator leader's time, unless requests are so slow that
 * the lifetime is capped at CACHE_MAX_MS.
 */
const CACHE_FACTOR = 9;
const CACHE_MAX_MS = 2_000;

interface CacheEntry {
  readonly answer: Promise<JsonResponse>;
  /** Expiry time of the cached response. Infinity while the request is pending. */
  freshUntilMs: number;
}

export function coalesceRequests(
  ask: ApiRequestHandler,
  nowMs: () => number = () => performance.now(),
): ApiRequestHandler {
  const cache = new Map<string, CacheEntry>();
  const startRequest = (request: ApiRequest, key: string): CacheEntry => {
    const sinceMs = nowMs();
    const answer = ask(request);
    const entry: CacheEntry = { answer, freshUntilMs: Infinity };
    const end = (): void => {
      const tookMs = nowMs() - sinceMs;
      entry.freshUntilMs =
        nowMs() + Math.min(Math.max(CACHE_MIN_MS, CACHE_FACTOR * tookMs), CACHE_MAX_MS);
    };
    // The error can be ignored here, because callers receive it when they await `answer`.
    answer.then(end, end);
    cache.set(key, entry);
    return entry;
  };
  return async (request) => {
    for (const [key, { freshUntilMs }] of cache) {
      if (freshUntilMs <= nowMs()) cache.delete(key);
    }
    const key = JSON.stringify(request);
    return await (cache.get(key) ?? startRequest(request, key)).answer;
  };
}
