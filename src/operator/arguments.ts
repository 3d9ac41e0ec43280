/** Translates the options of `pgswarm operator` into the equivalent environment variables. */
import { parseArgs } from 'node:util';
import { errorMessage, OperatingError } from '../core/base/errors';

export const OPERATOR_USAGE =
  'Usage: pgswarm operator [--watch DIR]\n\n' +
  'Runs the operator in the foreground on a Swarm manager until it receives SIGTERM.\n\n' +
  '  --watch DIR   apply each *.yaml file in DIR when it changes (PGSWARM_WATCH)\n';

export type OperatorInvocation =
  { readonly kind: 'run'; readonly environment: NodeJS.ProcessEnv } | { readonly kind: 'usage' };

/** Parses the operator's command-line arguments. Throws `UsageError` if they are invalid. */
export function parseOperatorArguments(
  args: readonly string[],
  environment: NodeJS.ProcessEnv,
): OperatorInvocation {
  const { watch, help } = parseOptions(args);
  if (help === true) return { kind: 'usage' };
  if (watch === undefined) return { kind: 'run', environment };
  return { kind: 'run', environment: { ...environment, PGSWARM_WATCH: watch } };
}

function parseOptions(args: readonly string[]): {
  readonly watch?: string;
  readonly help?: boolean;
} {
  try {
    const options = { watch: { type: 'string' }, help: { type: 'boolean', short: 'h' } } as const;
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    throw new OperatingError('refused', 'UsageError', `${errorMessage(error)}\n${OPERATOR_USAGE}`);
  }
}
