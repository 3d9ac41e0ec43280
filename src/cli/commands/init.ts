/** `pgswarm init`: inspects the Swarm and prints a cluster file for production use. */
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { parseDocument, validateDocument } from '../../adapters/files/documents';
import { checkSwarmMembership } from '../../core/reporting/doctor/engine';
import { type DiagnosticResult } from '../../core/reporting/doctor/diagnostics';
import { offSiteSecretName, renderClusterFile } from '../../core/reporting/init/cluster-file';
import { parseOffSiteUrl } from '../../core/reporting/init/off-site';
import {
  assertValidClusterName,
  createInitError,
  planNewCluster,
  type InstalledImage,
  type SwarmInventory,
} from '../../core/reporting/init/plan';
import { listClusterNames, readSpec } from '../cluster';
import { type CliPorts } from '../ports';
import { wrapText } from '../text/output';
import { lacksManagerFaultTolerance } from '../../core/reporting/what-if/quorum-loss';
import { describeRoleChangeRisk } from '../../core/reporting/doctor/other-services';
import { warnOfOtherServices } from '../other-services';

/** The path to the cluster schema. It resolves correctly from both `src` and `dist`. */
const SCHEMA_PATH = join(__dirname, '../../../crds/postgrescluster.schema.json');

export interface InitOptions {
  readonly offSite?: string;
  readonly requireTls?: boolean;
  readonly publish?: boolean;
}

export async function run(
  ports: CliPorts,
  cluster: string,
  { offSite, requireTls = false, publish: publishes = false }: InitOptions,
): Promise<void> {
  const { output } = ports;
  assertValidClusterName(cluster);
  const store = offSite === undefined ? {} : { offSite: parseOffSiteUrl(offSite) };
  const inventory = await collectInventory(ports);
  const plan = planNewCluster(cluster, inventory);
  const schema = pathToFileURL(SCHEMA_PATH).href;
  const text = renderClusterFile(plan, schema, { ...store, requiresTls: requireTls, publishes });
  if (offSite !== undefined) assertValidStore(text);
  output.print(text);
  for (const warning of plan.warnings) {
    output.note(wrapText(`${output.paint('warn', 'warning:')} ${warning}`, 0));
  }
  if (lacksManagerFaultTolerance(inventory.nodes)) {
    await warnOfOtherServices(ports, describeRoleChangeRisk);
  }
  if (offSite !== undefined) {
    output.note(
      `Before you apply the file, store the encryption key and the credentials: docker secret create ${offSiteSecretName(cluster)} off-site.conf`,
    );
  }
}

function assertValidStore(text: string): void {
  const { findings } = validateDocument(parseDocument(text, 'init').document);
  const errors = findings.filter(({ severity }) => severity === 'error');
  if (errors.length === 0) return;
  const causes = errors.map(({ path, message }) => `${path}: ${message}`).join('; ');
  throw createInitError('InvalidOffSite', `invalid --off-site URL: ${causes}.`);
}

async function collectInventory(ports: CliPorts): Promise<SwarmInventory> {
  const access = ports.connect();
  const { engine, nodes, services, containers } = await access.collectDiagnostics();
  const problem = checkSwarmMembership(requireValue(engine));
  if (problem !== null) {
    throw createInitError(problem.code, `${problem.what} ${problem.remedy ?? ''}`.trim());
  }
  const names = await listClusterNames(access.store);
  const records = await Promise.all(names.map((name) => readSpec(access.store, name)));
  return {
    nodes: requireValue(nodes),
    publishedPorts: [
      ...requireValue(services).flatMap((service) => service.ports.map(({ port }) => port)),
      ...requireValue(containers).flatMap((container) => container.ports),
    ],
    clusters: records.map(({ value }) => value.spec),
    image: await findInstalledImage(ports),
  };
}

async function findInstalledImage({ connect, signal }: CliPorts): Promise<InstalledImage | null> {
  const name = await connect().operatorImage();
  if (name === null) return null;
  const image = await connect().images(signal).find(name);
  return { name, environment: image?.environment ?? [] };
}

/**
 * Returns the result of a Swarm query, or throws if the query failed. Continuing with incomplete
 * data could select a port that is already in use.
 */
function requireValue<T>(result: DiagnosticResult<T>): T {
  if ('value' in result) return result.value;
  throw createInitError('InspectionFailed', result.unknown ?? 'the Swarm is unavailable.');
}
