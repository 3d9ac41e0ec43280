/**
 * `pgswarm __complete`. The completion scripts run it on every Tab press, so it must be fast and
 * must not print errors.
 */
import { type Command } from 'commander';
import { specRecordName } from '../../core/base/names';
import { type SpecRecord } from '../../core/model/spec/spec';
import { resultWithin } from '../../adapters/timeout';
import { listClusterNames } from '../cluster';
import { completeCommandLine, formatCompletion, type CompletionNameProvider } from '../completion';
import { type CliPorts } from '../ports';

/** The timeout for name lookups. It is kept short so that tab completion stays responsive. */
const LOOKUP_TIMEOUT_MS = 1_500;

export async function run(
  ports: CliPorts,
  program: Command,
  words: readonly string[],
): Promise<void> {
  const text = formatCompletion(await completeCommandLine(program, words, createNameLookup(ports)));
  if (text !== '') ports.output.print(text);
}

function createNameLookup({ connect }: CliPorts): CompletionNameProvider {
  const withTimeout = (lookup: () => Promise<readonly string[]>): Promise<readonly string[]> =>
    // If the Swarm is unreachable, offer no names rather than print an error.
    resultWithin(LOOKUP_TIMEOUT_MS, Promise.resolve().then(lookup), []).catch(() => []);
  return {
    clusters: () => withTimeout(() => listClusterNames(connect().store)),
    servers: (cluster) =>
      withTimeout(async () => {
        const record = await connect().store.read<SpecRecord>(specRecordName(cluster));
        return record === null ? [] : record.value.spec.servers.map(({ name }) => name);
      }),
    nodes: (cluster) =>
      withTimeout(async () =>
        (await connect().observe(cluster)).nodes.map(({ hostname }) => hostname),
      ),
  };
}
