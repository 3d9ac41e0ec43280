/** Routes CLI requests on the operator leader. Local and forwarded requests use the same table. */
import { OperatingError } from '../../core/base/errors';
import { jsonResponse, errorToResponse, errorResponse, type JsonResponse } from './json-http';

export interface ApiRequest {
  readonly method: string;
  readonly path: string;
  /** The parsed body, or null if the request has none. */
  readonly body: unknown;
}

export interface ApiRoute {
  readonly method: 'GET' | 'POST';
  /** A pattern such as `/v1/clusters/:cluster`, where `:name` matches any one path segment. */
  readonly path: string;
  /** Set if every operator answers for itself instead of asking the leader. */
  readonly isLocal?: true;
  readonly handle: (params: Readonly<Record<string, string>>, body: unknown) => unknown;
}

export const isLocalRoute = (routes: readonly ApiRoute[], path: string): boolean =>
  routes.some((route) => route.isLocal && route.path === path);

/**
 * Dispatches a request to the matching route. Never rejects: errors are passed to `failed` for
 * logging and converted to responses.
 */
export async function dispatchRequest(
  routes: readonly ApiRoute[],
  request: ApiRequest,
  failed: (error: unknown) => void,
): Promise<JsonResponse> {
  try {
    const matching = routes.flatMap((route) => {
      const params = match(route.path, request.path);
      return params === null ? [] : [{ route, params }];
    });
    const found = matching.find(({ route }) => route.method === request.method);
    if (found === undefined) return unknownRouteResponse(request, matching.length > 0);
    return jsonResponse((await found.route.handle(found.params, request.body)) ?? {});
  } catch (error) {
    failed(error);
    return errorToResponse(error);
  }
}

function match(pattern: string, path: string): Readonly<Record<string, string>> | null {
  const [patternSegments, pathSegments] = [pattern.split('/'), path.split('/')];
  if (patternSegments.length !== pathSegments.length) return null;
  const params: Record<string, string> = {};
  for (const [index, part] of patternSegments.entries()) {
    const value = decodePathSegment(pathSegments[index] ?? '');
    if (part.startsWith(':')) params[part.slice(1)] = value;
    else if (part !== value) return null;
  }
  return params;
}

function decodePathSegment(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch (error) {
    const text = `The request path is invalid: ${part} is not correctly percent-encoded.`;
    throw new OperatingError('refused', 'PathUnreadable', text, error);
  }
}

function unknownRouteResponse({ method, path }: ApiRequest, isPathKnown: boolean): JsonResponse {
  const text = `The operator does not support ${method} ${path}. It may be running an older version than the CLI.`;
  return errorResponse(isPathKnown ? 405 : 404, 'UnknownQuestion', text);
}
