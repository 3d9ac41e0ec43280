/** Checks the supported environment variables against the code that parses them. */
import { createLog } from '../../src/adapters/log';
import { findDockerEndpoint } from '../../src/adapters/swarm/endpoint';
import { errorMessage } from '../../src/core/base/errors';
import { parseEndpointEnvironment as parseEndpoint } from '../../src/endpoint/environment';
import { parseInstanceEnvironment as parseInstance } from '../../src/instance/environment';
import { parseOperatorEnvironment as parseOperator } from '../../src/operator/environment';

/** The environments, keyed by program. */
export type Environments = Readonly<Record<string, Environment>>;

interface Environment {
  /** The other variables that are set while one variable is tested. */
  readonly given: Variables;
  readonly variables: Readonly<Record<string, Variable>>;
}

interface Variable {
  /** Setting this value must be equivalent to leaving the variable unset. */
  readonly default?: string;
  /** Each of these values must change the parsed result. */
  readonly takes: readonly string[];
}

type Variables = Readonly<Record<string, string>>;

function logLevel(variables: Variables): string {
  const { PGSWARM_LOG_LEVEL: before } = process.env;
  delete process.env['PGSWARM_LOG_LEVEL'];
  Object.assign(process.env, variables);
  const { level } = createLog({});
  delete process.env['PGSWARM_LOG_LEVEL'];
  if (before !== undefined) process.env['PGSWARM_LOG_LEVEL'] = before;
  return level;
}

const READERS: Readonly<Record<string, (variables: Variables) => unknown>> = {
  operator: parseOperator,
  'instance manager': parseInstance,
  endpoint: parseEndpoint,
  'command line': findDockerEndpoint,
  log: logLevel,
};

/**
 * Returns a message for each variable whose meaning has changed. Each key of `was` starts with a
 * key of `READERS`.
 */
export const variablesIgnored = (was: Environments): readonly string[] =>
  Object.entries(was).flatMap(([program, { given, variables }]) => {
    const read = READERS[program.replace(/ with .*/, '')]!;
    return Object.entries(variables).flatMap(([name, { default: preset, takes }]) => {
      const { [name]: _, ...others } = given;
      const without = result(read, others);
      const isPreset =
        preset === undefined || result(read, { ...others, [name]: preset }) === without;
      const ignored = takes.filter(
        (value) => result(read, { ...others, [name]: value }) === without,
      );
      return [
        ...(isPreset
          ? []
          : [`${program}: ${name} was "${preset}" by default: let it be that again.`]),
        ...ignored.map((value) => `${program}: ${name}=${value} changes nothing: read it again.`),
      ];
    });
  });

function result(read: (variables: Variables) => unknown, variables: Variables): string {
  try {
    return JSON.stringify(read(variables));
  } catch (error) {
    return errorMessage(error);
  }
}
