/** Routes CLI requests on the leading operator. Local and forwarded requests use the same table. */
import { OperatingError } from '../../core/errors';
import { answerOf, answerOfError, refusalOf, type Answer } from './json-http';

export interface Question {
  readonly method: string;
  readonly path: string;
  /** The parsed body, or null if the request has none. */
  readonly body: unknown;
}

export interface Route {
  readonly method: 'GET' | 'POST';
  /** A pattern such as `/v1/clusters/:cluster`, where `:name` matches any one path segment. */
  readonly path: string;
  readonly answer: (params: Readonly<Record<string, string>>, body: unknown) => unknown;
}

/** Never rejects. Errors are passed to `failed` for logging and converted to responses. */
export async function answerQuestion(
  routes: readonly Route[],
  question: Question,
  failed: (error: unknown) => void,
): Promise<Answer> {
  try {
    const matching = routes.flatMap((route) => {
      const params = match(route.path, question.path);
      return params === null ? [] : [{ route, params }];
    });
    const found = matching.find(({ route }) => route.method === question.method);
    if (found === undefined) return unknownQuestion(question, matching.length > 0);
    return answerOf((await found.route.answer(found.params, question.body)) ?? {});
  } catch (error) {
    failed(error);
    return answerOfError(error);
  }
}

function match(pattern: string, path: string): Readonly<Record<string, string>> | null {
  const [wanted, given] = [pattern.split('/'), path.split('/')];
  if (wanted.length !== given.length) return null;
  const params: Record<string, string> = {};
  for (const [index, part] of wanted.entries()) {
    const value = decoded(given[index] ?? '');
    if (part.startsWith(':')) params[part.slice(1)] = value;
    else if (part !== value) return null;
  }
  return params;
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch (error) {
    const text = `The request path is invalid: ${part} is not correctly percent-encoded.`;
    throw new OperatingError('refused', 'PathUnreadable', text, error);
  }
}

function unknownQuestion({ method, path }: Question, isPathKnown: boolean): Answer {
  const text = `The operator does not support ${method} ${path}. It may be running an older version than the CLI.`;
  return refusalOf(isPathKnown ? 405 : 404, 'UnknownQuestion', text);
}
