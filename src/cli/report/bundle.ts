/**
 * Collects a support bundle. If the data for a file cannot be collected, the error message is
 * written to that file instead.
 */
import { buildClusterView } from '../../core/reconcile/build-view';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { isEndpointService, serviceName, OPERATOR_SERVICE } from '../../core/base/names';
import { type SpecRecord } from '../../core/model/spec/spec';
import { readSpec, readState, loadCluster, type LoadedCluster } from '../cluster';
import { printExplanation } from '../commands/why';
import { loadEventHistory } from '../history';
import { readServiceLog } from '../operator/log-stream';
import { formatJson, plainTextStyler, serializeOutput } from '../text/output';
import { type CliPorts } from '../ports';
import { formatClusterStatus } from '../text/status-text';
import { version } from '../../adapters/version';
import { hideApplicationData, hideApplicationDataInLog } from './application-data';
import { redactText, redactValue } from './redact';
import { encodeObservation } from '../../adapters/control/codec';
import { encodeSpecRecord } from '../../adapters/stored/spec-record';
import { encodeStateRecord } from '../../adapters/stored/state-record';

interface BundleEntry {
  readonly path: string;
  readonly collect: () => Promise<unknown>;
}

export interface SupportBundle {
  readonly files: readonly { readonly path: string; readonly text: string }[];
  /** The files that could not be collected, each with the reason. */
  readonly missing: readonly string[];
}

/** The file that `npm run replay` reads to reproduce the operator's decisions. */
const RECORDINGS = 'recordings.jsonl';
/** Number of lines to include from the end of each log. */
const LOG_LINES = 2_000;

export async function collectSupportBundle(
  ports: CliPorts,
  cluster: string,
  includesData: boolean,
): Promise<SupportBundle> {
  const known = await knownSecrets(ports, cluster);
  const collected = await Promise.all(
    (await listBundleEntries(ports, cluster, includesData)).map(async ({ path, collect }) => {
      try {
        const text = serializeEntry(path, redactValue(await collect(), known));
        return { path, text, problem: null };
      } catch (error) {
        const problem = redactText(errorMessage(error), known);
        return { path, text: `${problem}\n`, problem };
      }
    }),
  );
  const missing = collected.flatMap(({ path, problem }) =>
    problem === null ? [] : [`${path}: ${problem}`],
  );
  const readme = { path: 'README.txt', text: renderReadme(ports, cluster, missing, includesData) };
  return { files: [readme, ...collected], missing };
}

function serializeEntry(path: string, value: unknown): string {
  if (typeof value === 'string') return `${value.trimEnd()}\n`;
  // The recordings of the operator's decisions can be several megabytes in size, so write each one
  // on a single line without indentation.
  const isLines = path === RECORDINGS && Array.isArray(value);
  return isLines
    ? value.map((each) => `${JSON.stringify(each)}\n`).join('')
    : `${formatJson(value)}\n`;
}

/**
 * Fetches the database owner's password so that it can be redacted wherever it appears in the
 * support bundle.
 */
async function knownSecrets(ports: CliPorts, cluster: string): Promise<readonly string[]> {
  try {
    return [(await ports.connect().operator.credentials(cluster)).password];
  } catch {
    // Without an operator, the CLI has no way to get the password.
    return [];
  }
}

/**
 * Lists the files to collect. If the Swarm has no leader, most queries fail, and the bundle records
 * those errors.
 */
async function listBundleEntries(
  ports: CliPorts,
  cluster: string,
  includesData: boolean,
): Promise<readonly BundleEntry[]> {
  const access = ports.connect();
  const filter = <T>(value: T): T => (includesData ? value : hideApplicationData(value));
  const record = await unlessTransient(async () =>
    filter((await readSpec(access.store, cluster)).value),
  );
  const state = async (): Promise<unknown> => {
    const stored = await readState(access.store, cluster);
    return stored && filter(encodeStateRecord(stored.value));
  };
  // The text files are formatted from filtered data, because their own colons introduce no cause.
  const known = once(async (): Promise<LoadedCluster> => {
    const { view, ...rest } = await loadCluster(ports, cluster);
    const loaded = filter(rest);
    return { ...loaded, view: buildClusterView(loaded.situation, filter(view.state)) };
  });
  const log = (service: string) => async (): Promise<string> => {
    const lines = await readServiceLog(ports, service, LOG_LINES);
    return (includesData ? lines : lines.map(hideApplicationDataInLog)).join('\n');
  };
  const facts = Object.entries(access.facts(cluster));
  const services = (await unlessTransient(() => access.observe(cluster)))?.services ?? [];
  const endpoints = services.map(({ name }) => name).filter(isEndpointService);
  return [
    bundleEntry('status.txt', async () =>
      formatClusterStatus(await known(), ports.now(), plainTextStyler),
    ),
    bundleEntry('status.json', async () => (await known()).status),
    bundleEntry('why.txt', async () => formatExplanation(ports, await known())),
    ...(record === null ? [] : specEntries(record)),
    bundleEntry('record.json', state),
    bundleEntry('events.json', async () =>
      filter((await loadEventHistory(ports, cluster, null)).entries),
    ),
    bundleEntry('observation.json', async () =>
      encodeObservation((await known()).situation.observation),
    ),
    bundleEntry('activity.json', async () =>
      (await known()).view.servers.map(({ name, report }) => ({
        server: name,
        ...report?.activity,
      })),
    ),
    bundleEntry(RECORDINGS, async () => filter(await access.operator.recordings(cluster))),
    ...facts.map(([name, collect]) => bundleEntry(`docker/${name}.json`, collect)),
    ...(record?.spec.servers ?? []).map(({ name }) =>
      bundleEntry(`logs/${name}.log`, log(serviceName(cluster, name))),
    ),
    ...endpoints.map((name) => bundleEntry(`logs/${name}.log`, log(name))),
    bundleEntry('logs/operator.log', log(OPERATOR_SERVICE)),
  ];
}

function specEntries(record: SpecRecord): readonly BundleEntry[] {
  const { document, ...provenance } = encodeSpecRecord(record) as Pick<SpecRecord, 'document'>;
  return [
    // Redact before serializing, because a YAML value can span several lines.
    bundleEntry('spec.yaml', () =>
      Promise.resolve(serializeOutput(redactValue(document, []), 'yaml')),
    ),
    bundleEntry('spec.json', () => Promise.resolve(provenance)),
  ];
}

const bundleEntry = (path: string, collect: () => Promise<unknown>): BundleEntry => ({
  path,
  collect,
});

async function unlessTransient<T>(query: () => Promise<T>): Promise<T | null> {
  try {
    return await query();
  } catch (error) {
    if (error instanceof OperatingError && error.kind === 'transient') return null;
    throw error;
  }
}

/** Memoizes a query so that several files share its result. */
function once<T>(query: () => Promise<T>): () => Promise<T> {
  let cached: Promise<T> | null = null;
  return () => (cached ??= query());
}

/** Returns the output of `pgswarm why`. */
function formatExplanation(ports: CliPorts, loaded: LoadedCluster): string {
  const lines: string[] = [];
  const keep = (text: string): void => void lines.push(text);
  printExplanation(loaded, { ...ports.output, print: keep, note: keep, paint: plainTextStyler });
  return lines.join('\n');
}

export const describeApplicationData = (includesData: boolean): string =>
  includesData
    ? 'The bundle contains statements and error details, which can include application data. Review it before sharing it.'
    : 'Statements and error details are hidden. To include them, add --include-data.';

function renderReadme(
  { now, user }: CliPorts,
  cluster: string,
  missing: readonly string[],
  includesData: boolean,
): string {
  const lines = [
    `Support bundle for cluster ${cluster}, created by ${user} with pgswarm ${version()} at ${now().toISOString()}.`,
    '',
    'Passwords, keys and similar values have been replaced with [hidden].',
    describeApplicationData(includesData),
    ...(missing.length === 0
      ? []
      : ['', 'Files that could not be collected:', ...missing.map((each) => `- ${each}`)]),
    '',
  ];
  return lines.join('\n');
}
