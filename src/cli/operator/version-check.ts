/** Refuses to replace the operators while a program older than 0.5.0 may be running. */
import { OperatingError } from '../../core/base/errors';
import { serviceName } from '../../core/base/names';
import { isNewerVersion } from '../../core/base/versions';
import { isSupportedReport } from '../../core/model/unsupported-servers';
import { isSameImage, readServiceImage } from '../../core/swarm/services/image';
import { readImageVersion } from '../../core/swarm/services/image-name';
import { listClusterNames } from '../cluster';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { queryLeaderWithRetry } from './leader';

interface Versions {
  readonly old: readonly string[];
  readonly unknown: readonly string[];
}

const REMEDY =
  'First upgrade the operators to 0.5.0, and then each cluster with: pgswarm upgrade CLUSTER';

export async function assertUpgradeSupported(
  ports: CliPorts,
  image: string,
  skipsUnknown = false,
): Promise<void> {
  const target = readImageVersion(image) ?? '';
  if (isNewerVersion('0.5', target) === true) {
    throw createCommandError(
      'VersionTooOld',
      `Cannot downgrade to ${image}, which is older than 0.5.0.`,
    );
  }
  // Version 0.5.0 manages all earlier servers, so installing it is the remedy.
  if (isNewerVersion(target, '0.5') === false) return;
  const { old, unknown } = await findVersions(ports);
  if (old.length > 0) {
    const text = `Could not upgrade the operators, because these are older than 0.5.0: ${[...old, ...unknown.map((each) => `possibly ${each}`)].join(', ')}. ${REMEDY}`;
    throw createCommandError('VersionTooOld', text);
  }
  if (unknown.length === 0 || skipsUnknown) return;
  const text = `Could not upgrade the operators, because these may be older than 0.5.0: ${unknown.join(', ')}. ${REMEDY}. If none is older, run: pgswarm upgrade --image ${image} --skip-version-check`;
  throw createCommandError('VersionTooOld', text);
}

async function findVersions(ports: CliPorts): Promise<Versions> {
  const { store, operator } = ports.connect();
  const clusters = await listClusterNames(store);
  if (clusters.length === 0) return { old: [], unknown: [] };
  const leader = await askLeader(ports, () => operator.version());
  if (leader === undefined) return { old: [], unknown: ['the operators and all servers'] };
  if (isNewerVersion(leader ?? '', '0.4') !== true) return { old: ['the operators'], unknown: [] };
  const all: Versions[] = [];
  for (const cluster of clusters) all.push(await findClusterVersions(ports, cluster));
  return { old: all.flatMap(({ old }) => old), unknown: all.flatMap(({ unknown }) => unknown) };
}

/**
 * Endpoints and silent servers report no version. Such a service is accepted if it has the image of
 * a server that does report a supported version.
 */
async function findClusterVersions(ports: CliPorts, cluster: string): Promise<Versions> {
  const access = ports.connect();
  const answer = await askLeader(ports, () => access.operator.cluster(cluster));
  const reports = new Map(
    Object.values(answer?.observation.reports ?? {}).map(({ report }) => [
      serviceName(cluster, report.server),
      report,
    ]),
  );
  const services = (await access.observe(cluster)).services.map((service) => {
    const report = reports.get(service.name);
    const isSupported = report === undefined ? null : isSupportedReport(report);
    return { name: service.name, image: readServiceImage(service) ?? '', isSupported };
  });
  const isProven = (image: string): boolean =>
    services.some((each) => each.isSupported === true && isSameImage(each.image, image));
  return {
    old: services.filter(({ isSupported }) => isSupported === false).map(({ name }) => name),
    unknown: services
      .filter(({ isSupported, image }) => isSupported === null && !isProven(image))
      .map(({ name }) => name),
  };
}

/** Returns undefined if there is no answer, because an upgrade may be needed to repair the operators. */
async function askLeader<T>(ports: CliPorts, ask: () => Promise<T>): Promise<T | undefined> {
  try {
    return await queryLeaderWithRetry(ports, ask);
  } catch (error) {
    if (!(error instanceof OperatingError) || ports.signal.aborted) throw error;
    ports.output.note(error.message);
    return undefined;
  }
}
