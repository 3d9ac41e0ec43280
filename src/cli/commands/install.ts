/** `pgswarm install` and `pgswarm upgrade`: create or update the operator service. */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { ANONYMOUS_REGISTRY_AUTH } from '../../adapters/registry-credentials';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  formatLocalImageName,
  hasBuildSuffix,
  imageForVersion,
  imageRegistry,
  stripImageDigest,
} from '../../core/swarm/services/image-name';
import {
  summarizeInstallationOptions,
  applyInstallationOptions,
  readInstallationOptions,
  type InstallationOptions,
  type ResolvedImage,
} from '../../core/swarm/installation/options';
import { buildInitialOperatorService } from '../../core/swarm/installation/initial-service';
import { type SecretIdsByName } from '../../core/swarm/installation/secret-files';
import { type OperatorServiceState } from '../../core/swarm/installation/progress';
import {
  withForcedRestart,
  withRootKey,
  type ServiceSpec,
} from '../../core/swarm/installation/service-spec';
import { ROOT_KEY_SECRET } from '../../core/base/names';
import { createCommandError } from '../exit';
import { waitForOperators, requireOperatorService } from '../operator/wait';
import { type CliPorts } from '../ports';
import { findRegistryLogins } from '../operator/registry-logins';
import { version } from '../../adapters/version';
import { awaitOperatorReplacement } from '../operator/conflicts';
import { assertUpgradeSupported } from '../operator/version-check';
import { reportFirstGitPoll } from '../operator/git-poll';
import { runDoctorChecks } from '../../core/reporting/doctor/diagnose';
import { type DiagnosticResults } from '../../core/reporting/doctor/diagnostics';
import {
  canMoveSwarmLead,
  findManagerAddress,
  findRequiredMtu,
  selectInstallationProblems,
} from '../../core/reporting/doctor/installation-advice';
import { retryOnConflict } from '../../adapters/retry';
import { findLaterBuild } from '../image-build-name';
import { provideLocalImage, type MissingImageOptions } from '../missing-image';
import { collectDiagnostics, formatDoctorFindings } from './doctor';

export interface InstallOptions extends Omit<InstallationOptions, 'image'>, MissingImageOptions {
  readonly image?: string;
  readonly mtu?: number;
  readonly revokePageLinks?: boolean;
  readonly wait: number;
}

export interface UpgradeOptions extends MissingImageOptions {
  readonly image?: string;
  readonly skipVersionCheck?: boolean;
  readonly wait: number;
}

export async function runInstall(ports: CliPorts, options: InstallOptions): Promise<void> {
  const { image, mtu: chosenMtu, wait, build = false, to, revokePageLinks, ...choices } = options;
  const { output } = ports;
  const isFirst = (await ports.connect().installation().service()) === null;
  const swarm = await collectDiagnostics(ports.connect());
  const mtu = chosenMtu ?? findRequiredMtu(swarm) ?? undefined;
  const problems = selectInstallationProblems(runDoctorChecks(swarm), mtu !== undefined);
  if (problems.length > 0) output.note(`${formatDoctorFindings(problems, output)}\n`);
  if (mtu !== chosenMtu) output.note(`Using the MTU of this node's network interface, ${mtu}.`);
  if (build || (isFirst && image === undefined)) {
    await provideLocalImage(ports, image ?? formatLocalImageName(version()), { build, to });
  }
  const deployed = await deployOperators(ports, {
    name: image ?? null,
    choices: revokePageLinks === true ? { ...choices, pageSalt: randomUUID() } : choices,
    wait,
    ...(mtu === undefined ? {} : { mtu }),
  });
  printOptions(ports, deployed);
  printAdvice(ports, swarm, deployed, choices);
  const hasGitOption = Object.entries(choices).some(
    ([name, value]) => name.startsWith('git') && value !== false,
  );
  if (hasGitOption) await reportFirstGitPoll(ports, wait);
}

function printOptions({ output }: CliPorts, { before, after }: DeploymentResult): void {
  const earlier = new Map(before === null ? [] : summarizeInstallationOptions(before));
  const all = summarizeInstallationOptions(after);
  const width = Math.max(...all.map(([what]) => what.length));
  for (const [what, is] of all) {
    const was = earlier.get(what) ?? is;
    output.print(`  ${what.padEnd(width)}  ${was === is ? is : `${was} → ${is}`}`);
  }
}

function printAdvice(
  { output }: CliPorts,
  swarm: DiagnosticResults,
  { before, after }: DeploymentResult,
  choices: DeploymentRequest['choices'],
): void {
  const {
    page,
    git,
    watch,
    moveSwarmLead = choices.moveSwarmLead,
  } = readInstallationOptions(after);
  if (choices.page !== undefined && page !== undefined) {
    const address = page === true ? null : findManagerAddress(swarm);
    if (address !== null) output.print(`The web UI is at http://${address}:${page}/`);
    output.print('To get the login link for the web UI, run: pgswarm page');
  }
  if (before !== null) return;
  if (moveSwarmLead === undefined && canMoveSwarmLead(swarm)) {
    output.note(
      "A failover takes 10 to 20 s longer if the primary runs on the Swarm leader's node. To prevent this, run: pgswarm install --move-swarm-lead",
    );
  }
  // Only the installation of a recovery file sets the salt, and it prints its own next step.
  if ((git ?? watch ?? choices.pageSalt) === undefined) {
    output.note('To create a cluster file, run: pgswarm init orders > orders.yaml');
  }
}

export async function runUpgrade(ports: CliPorts, options: UpgradeOptions): Promise<void> {
  const { connect, signal } = ports;
  const present = await requireOperatorService(ports);
  const { image, wait, build = false, skipVersionCheck = false } = options;
  const before = serviceImage(present.spec);
  const chosen = image ?? imageForVersion(before, version());
  const isExact = image !== undefined && hasBuildSuffix(image);
  const name = (isExact ? null : await findLaterBuild(connect().images(signal), chosen)) ?? chosen;
  if (build || (image === undefined && name !== before)) {
    await provideLocalImage(ports, name, options);
  }
  await deployOperators(ports, { name, choices: {}, wait, isUpgrade: true, skipVersionCheck });
}

// ── shared by install and upgrade ────────────────────────────────────────────────────────────

interface DeploymentRequest {
  /**
   * The image name. If null, an existing installation keeps its image and a new installation uses
   * the default image.
   */
  readonly name: string | null;
  readonly choices: Omit<InstallationOptions, 'image'>;
  readonly wait: number;
  /** MTU of the operator network. */
  readonly mtu?: number;
  /** Also restart the operators if the image was rebuilt or reloaded under the same name. */
  readonly isUpgrade?: boolean;
  readonly skipVersionCheck?: boolean;
}

interface DeploymentResult {
  /** The previous service spec, or null if the service did not exist. */
  readonly before: ServiceSpec | null;
  readonly after: ServiceSpec;
  /** IDs of the tasks that existed before the change. */
  readonly existingTaskIds: ReadonlySet<string>;
}

/** If the service is updated concurrently, the next attempt recomputes the service spec. */
async function deployOperators(
  ports: CliPorts,
  request: DeploymentRequest,
): Promise<DeploymentResult> {
  const { output } = ports;
  const changed = await retryOnConflict(async () => {
    const service = await ports.connect().installation().service();
    return service === null
      ? await createOperatorService(ports, request)
      : await updateOperatorService(ports, request, service);
  });
  const { before, after, existingTaskIds } = changed;
  const image = serviceImage(after);
  if (isDeepStrictEqual(before, after)) {
    output.print(`The operators are already running ${image}. No changes were made.`);
    return changed;
  }
  output.note(describeRollout(before, after));
  await waitForOperators(ports, {
    seconds: request.wait,
    existingTaskIds,
    isFirst: before === null,
    image,
  });
  output.print(`The operators are running ${image}.`);
  await cleanUpRegistryLogins(ports);
  return changed;
}

async function createOperatorService(
  ports: CliPorts,
  request: DeploymentRequest,
): Promise<DeploymentResult> {
  const installation = ports.connect().installation();
  const name = request.name ?? formatLocalImageName(version());
  const logins = await findRegistryLogins(ports, name);
  const auth = logins.authFor(name);
  const image = await resolveImageDigest(ports, name, auth);
  const secrets = await installation.secrets();
  const desired = requireValidService(
    buildInitialOperatorService(name),
    { ...request.choices, image },
    secrets,
  );
  await installation.ensureNetwork(request.mtu);
  const complete = await logins.addToService(desired, secrets);
  const after = withRootKey(complete, await installation.rootKey(secrets));
  await installation.create(after, auth);
  return { before: null, after, existingTaskIds: new Set() };
}

async function updateOperatorService(
  ports: CliPorts,
  request: DeploymentRequest,
  currentService: OperatorServiceState,
): Promise<DeploymentResult> {
  const installation = ports.connect().installation();
  const { spec: before } = currentService;
  const name = request.name ?? serviceImage(before);
  const logins = await findRegistryLogins(ports, name);
  const auth = logins.authFor(name);
  const image = request.name === null ? {} : { image: await resolveImageDigest(ports, name, auth) };
  const secrets = await installation.secrets();
  const chosen = requireValidService(before, { ...request.choices, ...image }, secrets);
  if (request.mtu !== undefined) await installation.ensureNetwork(request.mtu);
  const desired = await logins.addToService(chosen, secrets);
  const needsRestart =
    request.isUpgrade === true &&
    isDeepStrictEqual(before, desired) &&
    (await isOutdated(ports, desired));
  const after = needsRestart ? withForcedRestart(desired) : desired;
  if (isDeepStrictEqual(before, after)) return { before, after, existingTaskIds: new Set() };
  if (request.name !== null) await assertUpgradeSupported(ports, name, request.skipVersionCheck);
  await awaitOperatorReplacement(ports);
  const existingTaskIds = new Set((await installation.tasks()).map(({ id }) => id));
  // Mount the root key in the same update. Otherwise the operator leader would add it, which would
  // restart all operators a second time.
  const complete = withRootKey(after, secrets[ROOT_KEY_SECRET]);
  // Keep the credentials that Swarm stores with the service, unless the registry has changed.
  const hasRegistryChanged = imageRegistry(serviceImage(before)) !== imageRegistry(name);
  await installation.update(
    currentService,
    complete,
    auth ?? (hasRegistryChanged ? ANONYMOUS_REGISTRY_AUTH : null),
  );
  return { before, after, existingTaskIds };
}

function requireValidService(
  before: ServiceSpec,
  choices: InstallationOptions,
  secrets: SecretIdsByName,
): ServiceSpec {
  const desired = applyInstallationOptions(before, choices, secrets);
  if (desired.kind === 'problem') throw createCommandError('ChoiceRefused', desired.message);
  return desired.spec;
}

/** Returns the image name without its digest. */
const serviceImage = (spec: ServiceSpec): string =>
  stripImageDigest(spec.TaskTemplate.ContainerSpec.Image);

function describeRollout(before: ServiceSpec | null, after: ServiceSpec): string {
  const to = serviceImage(after);
  if (before === null) return `Starting an operator on each manager, using image ${to}.`;
  const from = serviceImage(before);
  const what =
    from === to
      ? `Restarting the operators with ${to}`
      : `Updating the operators from ${from} to ${to}`;
  return `${what}, one manager at a time.`;
}

async function isOutdated(ports: CliPorts, spec: ServiceSpec): Promise<boolean> {
  const { Image: image } = spec.TaskTemplate.ContainerSpec;
  return !image.includes('@') && (await ports.connect().installation().isOutdated(image));
}

/**
 * Resolves the image's digest. A registry failure is not fatal, because the managers may already
 * have the image.
 */
async function resolveImageDigest(
  { output, connect }: CliPorts,
  image: string,
  auth: string | null,
): Promise<ResolvedImage> {
  try {
    return await connect().installation().resolve(image, auth);
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    output.note(`${error.message} Each manager will resolve the image independently.`);
    return { name: image, pinned: null };
  }
}

/**
 * Removes unused registry credentials. A failure is not fatal, because the cleanup is retried on
 * the next update.
 */
async function cleanUpRegistryLogins({ output, connect }: CliPorts): Promise<void> {
  try {
    await connect().installation().removeUnusedRegistrySecrets();
  } catch (error) {
    output.note(`Could not remove unused registry credential secrets: ${errorMessage(error)}`);
  }
}
