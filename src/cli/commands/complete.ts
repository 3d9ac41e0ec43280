/**
 * `pgswarm __complete`. The completion scripts run it on every Tab press, so it must be fast and
 * must not print errors.
 */
import { type Command } from 'commander';
import { specRecordName } from '../../core/names';
import { type SpecRecord } from '../../core/spec/spec';
import { clusterNames } from '../cluster';
import { complete, completionText, type Names } from '../completion';
import { DONE, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';

/** Timeout for name lookups. Beyond this, typing the name is faster. */
const PATIENCE_MS = 1_500;

export async function run(
  ports: CliPorts,
  program: Command,
  words: readonly string[],
): Promise<ExitCode> {
  const text = completionText(await complete(program, words, namesIn(ports)));
  if (text !== '') ports.output.print(text);
  return DONE;
}

function namesIn({ connect }: CliPorts): Names {
  const patient = async (look: () => Promise<readonly string[]>): Promise<readonly string[]> => {
    const late = new Promise<[]>((resolve) => {
      setTimeout(resolve, PATIENCE_MS, []).unref();
    });
    // If the Swarm is unreachable, offer no names rather than print an error.
    return Promise.race([
      Promise.resolve()
        .then(look)
        .catch(() => []),
      late,
    ]);
  };
  return {
    clusters: () => patient(() => clusterNames(connect().store)),
    servers: (cluster) =>
      patient(async () => {
        const record = await connect().store.read<SpecRecord>(specRecordName(cluster));
        return record === null ? [] : record.value.spec.servers.map(({ name }) => name);
      }),
    nodes: (cluster) =>
      patient(async () => (await connect().observe(cluster)).nodes.map(({ hostname }) => hostname)),
  };
}
