/** `pgswarm install` and `pgswarm upgrade`: create or update the operator service. */
import { isDeepStrictEqual } from 'node:util';
import { NO_CREDENTIALS } from '../../adapters/registry-credentials';
import { messageOf, OperatingError } from '../../core/errors';
import {
  builtImage,
  imageOfVersion,
  isLocal,
  registryOf,
  withoutDigest,
} from '../../core/swarm/image-name';
import {
  choicesIn,
  wantedService,
  type Choices,
  type ImageChosen,
} from '../../core/installation/choices';
import { firstService } from '../../core/installation/first-service';
import { type Secrets } from '../../core/installation/git';
import { type ServiceSeen } from '../../core/installation/progress';
import { restarted, withRootKey, type ServiceSpec } from '../../core/installation/service-spec';
import { ROOT_KEY_SECRET } from '../../core/names';
import { DONE, refusal, type ExitCode } from '../exit';
import { waitForOperators } from '../operator/wait';
import { type CliPorts } from '../ports';
import { findLogins } from '../operator/registry-logins';
import { version } from '../../adapters/version';

export interface InstallOptions extends Omit<Choices, 'image'> {
  readonly image?: string;
  readonly mtu?: number;
  readonly wait: number;
}

export interface UpgradeOptions {
  readonly image?: string;
  readonly wait: number;
}

export async function install(
  ports: CliPorts,
  { image, mtu, wait, ...choices }: InstallOptions,
): Promise<ExitCode> {
  const { output } = ports;
  const { before, after } = await bring(ports, {
    name: image ?? null,
    choices,
    wait,
    ...(mtu === undefined ? {} : { mtu }),
  });
  const earlier = new Map(before === null ? [] : choicesIn(before));
  const all = choicesIn(after);
  const width = Math.max(...all.map(([what]) => what.length));
  for (const [what, is] of all) {
    const was = earlier.get(what) ?? is;
    output.print(`  ${what.padEnd(width)}  ${was === is ? is : `${was} → ${is}`}`);
  }
  return DONE;
}

export async function upgrade(ports: CliPorts, { image, wait }: UpgradeOptions): Promise<ExitCode> {
  const present = await ports.connect().installation().service();
  if (present === null) {
    throw refusal('NotInstalled', 'pgswarm is not installed in this Swarm. Run: pgswarm install');
  }
  const before = imageIn(present.spec);
  const name = image ?? imageOfVersion(before, version());
  if (image === undefined && name !== before) await requireBuilt(ports, name);
  await bring(ports, { name, choices: {}, wait, isUpgrade: true });
  return DONE;
}

// ── shared by install and upgrade ────────────────────────────────────────────────────────────

interface Wish {
  /** The image name, or null to keep the current image (the default one on first install). */
  readonly name: string | null;
  readonly choices: Omit<Choices, 'image'>;
  readonly wait: number;
  /** MTU of the operator network. */
  readonly mtu?: number;
  /** Also restart the operators if the image was rebuilt or reloaded under the same name. */
  readonly isUpgrade?: boolean;
}

interface Changed {
  /** The previous service spec, or null if the service did not exist. */
  readonly before: ServiceSpec | null;
  readonly after: ServiceSpec;
  /** IDs of the tasks that existed before the change. */
  readonly known: ReadonlySet<string>;
}

/** Limits the attempts after concurrent service updates. Each one recomputes the spec. */
const ATTEMPTS_MAX = 5;

async function bring(ports: CliPorts, wish: Wish): Promise<Changed> {
  const { output } = ports;
  const changed = await change(ports, wish);
  const { before, after, known } = changed;
  const image = imageIn(after);
  if (isSame(before, after)) {
    output.print(`The operators are already running ${image}. No changes were made.`);
    return changed;
  }
  output.note(intention(before, after));
  await waitForOperators(ports, { seconds: wish.wait, known, isFirst: before === null, image });
  output.print(`The operators are running ${image}.`);
  await forgetLogins(ports);
  return changed;
}

async function change(ports: CliPorts, wish: Wish): Promise<Changed> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await attemptTo(ports, wish);
    } catch (error) {
      const isStale = error instanceof OperatingError && error.kind === 'stale';
      if (!isStale || attempt === ATTEMPTS_MAX) throw error;
    }
  }
}

async function attemptTo(ports: CliPorts, wish: Wish): Promise<Changed> {
  const seen = await ports.connect().installation().service();
  return seen === null ? await first(ports, wish) : await next(ports, wish, seen);
}

async function first(ports: CliPorts, wish: Wish): Promise<Changed> {
  const installation = ports.connect().installation();
  const name = wish.name ?? builtImage(version());
  if (wish.name === null) await requireBuilt(ports, name);
  const logins = await findLogins(ports, name);
  const auth = logins.authFor(name);
  const image = await resolved(ports, name, auth);
  const secrets = await installation.secrets();
  const wanted = wantedOrRefused(firstService(name), { ...wish.choices, image }, secrets);
  await installation.ensureNetwork(wish.mtu);
  const complete = await logins.keptIn(wanted, secrets);
  const after = withRootKey(complete, await installation.rootKey(secrets));
  await installation.create(after, auth);
  return { before: null, after, known: new Set() };
}

async function next(ports: CliPorts, wish: Wish, seen: ServiceSeen): Promise<Changed> {
  const installation = ports.connect().installation();
  const { spec: before } = seen;
  const name = wish.name ?? imageIn(before);
  const logins = await findLogins(ports, name);
  const auth = logins.authFor(name);
  const image = wish.name === null ? {} : { image: await resolved(ports, name, auth) };
  const secrets = await installation.secrets();
  const chosen = wantedOrRefused(before, { ...wish.choices, ...image }, secrets);
  if (wish.mtu !== undefined) await installation.ensureNetwork(wish.mtu);
  const wanted = await logins.keptIn(chosen, secrets);
  const isAnew =
    wish.isUpgrade === true && isSame(before, wanted) && (await isOutdated(ports, wanted));
  const after = isAnew ? restarted(wanted) : wanted;
  if (isSame(before, after)) return { before, after, known: new Set() };
  const known = new Set((await installation.tasks()).map(({ id }) => id));
  // Mount the root key in the same update. Otherwise the leading operator would add it, which would
  // restart all operators a second time.
  const complete = withRootKey(after, secrets[ROOT_KEY_SECRET]);
  // Keep the credentials that Swarm stores with the service, unless the registry has changed.
  const isElsewhere = registryOf(imageIn(before)) !== registryOf(name);
  await installation.update(seen, complete, auth ?? (isElsewhere ? NO_CREDENTIALS : null));
  return { before, after, known };
}

function wantedOrRefused(before: ServiceSpec, choices: Choices, secrets: Secrets): ServiceSpec {
  const wanted = wantedService(before, choices, secrets);
  if (wanted.kind === 'problem') throw refusal('ChoiceRefused', wanted.message);
  return wanted.spec;
}

const isSame = (before: ServiceSpec | null, after: ServiceSpec): boolean =>
  isDeepStrictEqual(before, after);

/** Returns the image name without its digest. */
const imageIn = (spec: ServiceSpec): string => withoutDigest(spec.TaskTemplate.ContainerSpec.Image);

function intention(before: ServiceSpec | null, after: ServiceSpec): string {
  const to = imageIn(after);
  if (before === null) return `Starting an operator on every manager with image ${to}.`;
  const from = imageIn(before);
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
 * Requires an image without a registry to exist on this manager, which must run an operator and
 * cannot pull the image.
 */
async function requireBuilt({ connect, signal }: CliPorts, image: string): Promise<void> {
  if (!isLocal(image) || (await connect().images(signal).find(image)) !== null) return;
  const text = `Image ${image} was not found on this manager. Build it (pgswarm image build) and copy it to the other nodes (pgswarm image load), or specify a different image with --image.`;
  throw refusal('ImageMissing', text);
}

/**
 * Resolves the image's digest. A registry failure is not fatal, because the managers may already
 * have the image.
 */
async function resolved(
  { output, connect }: CliPorts,
  image: string,
  auth: string | null,
): Promise<ImageChosen> {
  try {
    return await connect().installation().resolve(image, auth);
  } catch (error) {
    if (!(error instanceof OperatingError)) throw error;
    output.note(`${error.message} Each manager will resolve the image independently.`);
    return { name: image, pinned: null };
  }
}

/** Removes unused registry credentials. Failure is not fatal: the next update retries. */
async function forgetLogins({ output, connect }: CliPorts): Promise<void> {
  try {
    await connect().installation().forgetLogins();
  } catch (error) {
    output.note(`Could not remove secrets with unused registry credentials: ${messageOf(error)}`);
  }
}
