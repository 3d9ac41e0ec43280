/** Collects a support bundle. A file that cannot be collected contains the error instead. */
import { messageOf, OperatingError } from '../../core/errors';
import { serviceName, OPERATOR_SERVICE } from '../../core/names';
import { type SpecRecord } from '../../core/spec/spec';
import { readSpec, readState, loadCluster } from '../cluster';
import { run as why } from '../commands/why';
import { historyOf } from '../history';
import { readLog } from '../operator/log-stream';
import { json, plain, serialised, type Output } from '../text/output';
import { type CliPorts } from '../ports';
import { statusText } from '../text/status-text';
import { version } from '../../adapters/version';
import { redactText, redactValue } from './redact';
import { type TarFile } from './tar';

interface Piece {
  readonly path: string;
  readonly collect: () => Promise<unknown>;
}

export interface Bundle {
  readonly files: readonly TarFile[];
  /** The files that could not be collected, each with the reason. */
  readonly missing: readonly string[];
}

/** The input from which `npm run replay` reproduces the operator's decisions. */
const RECORDINGS = 'recordings.jsonl';
/** Number of lines to include from the end of each log. */
const LOG_LINES = 2_000;

export async function collectBundle(ports: CliPorts, cluster: string): Promise<Bundle> {
  const known = await knownSecrets(ports, cluster);
  const collected = await Promise.all(
    (await piecesOf(ports, cluster)).map(async ({ path, collect }) => {
      try {
        return { path, text: textOf(path, redactValue(await collect(), known)), problem: null };
      } catch (error) {
        const problem = redactText(messageOf(error), known);
        return { path, text: `${problem}\n`, problem };
      }
    }),
  );
  const missing = collected.flatMap(({ path, problem }) =>
    problem === null ? [] : [`${path}: ${problem}`],
  );
  const readme = { path: 'README.txt', text: readmeOf(ports, cluster, missing) };
  return { files: [readme, ...collected], missing };
}

function textOf(path: string, value: unknown): string {
  if (typeof value === 'string') return `${value.trimEnd()}\n`;
  // Recordings can take megabytes, so write one per line without indentation.
  const isLines = path === RECORDINGS && Array.isArray(value);
  return isLines ? value.map((each) => `${JSON.stringify(each)}\n`).join('') : `${json(value)}\n`;
}

/** Fetches secrets only so that they can be redacted wherever they appear. */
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
async function piecesOf(ports: CliPorts, cluster: string): Promise<readonly Piece[]> {
  const access = ports.connect();
  const record = await unlessTransient(async () => (await readSpec(access.store, cluster)).value);
  const state = once(async () => (await readState(access.store, cluster))?.value ?? null);
  const known = once(() => loadCluster(ports, cluster));
  const log = (service: string) => (): Promise<string> => readLog(ports, service, LOG_LINES);
  const facts = await access.facts(cluster);
  return [
    piece('status.txt', async () => statusText(await known(), ports.now(), plain)),
    piece('status.json', async () => (await known()).status),
    piece('why.txt', () => printed(ports, (to) => why(to, cluster))),
    ...(record === null ? [] : specPieces(record)),
    piece('record.json', state),
    piece('events.json', async () => (await historyOf(ports, cluster, null)).entries),
    piece('observation.json', async () => (await known()).situation.observation),
    piece(RECORDINGS, () => access.operator.recordings(cluster)),
    ...facts.map(({ name, collect }) => piece(`docker/${name}.json`, collect)),
    ...(record?.spec.servers ?? []).map(({ name }) =>
      piece(`logs/${name}.log`, log(serviceName(cluster, name))),
    ),
    piece('logs/operator.log', log(OPERATOR_SERVICE)),
  ];
}

function specPieces({ document, ...provenance }: SpecRecord): readonly Piece[] {
  return [
    // Redact before serializing, because a YAML value can span several lines.
    piece('spec.yaml', () => Promise.resolve(serialised(redactValue(document, []), 'yaml'))),
    piece('spec.json', () => Promise.resolve(provenance)),
  ];
}

const piece = (path: string, collect: () => Promise<unknown>): Piece => ({ path, collect });

async function unlessTransient<T>(look: () => Promise<T>): Promise<T | null> {
  try {
    return await look();
  } catch (error) {
    if (error instanceof OperatingError && error.kind === 'transient') return null;
    throw error;
  }
}

/** Memoizes a query so that several files share its result. */
function once<T>(look: () => Promise<T>): () => Promise<T> {
  let seen: Promise<T> | null = null;
  return () => (seen ??= look());
}

/** Runs a command and captures its output. */
async function printed(
  ports: CliPorts,
  command: (ports: CliPorts) => Promise<unknown>,
): Promise<string> {
  const lines: string[] = [];
  const keep = (text: string): void => void lines.push(text);
  const output: Output = {
    ...ports.output,
    isTerminal: false,
    print: keep,
    note: keep,
    redraw: keep,
    paint: plain,
  };
  await command({ ...ports, output });
  return lines.join('\n');
}

function readmeOf({ now, user }: CliPorts, cluster: string, missing: readonly string[]): string {
  const lines = [
    `Support bundle for cluster ${cluster}, created by ${user} with pgswarm ${version()} at ${now().toISOString()}.`,
    '',
    'Passwords, keys and similar values have been replaced with [hidden].',
    'Logged queries may still contain sensitive data. Review logs/ before sharing this bundle.',
    ...(missing.length === 0
      ? []
      : ['', 'Files that could not be collected:', ...missing.map((each) => `- ${each}`)]),
    '',
  ];
  return lines.join('\n');
}
