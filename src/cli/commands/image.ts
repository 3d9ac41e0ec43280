/** `pgswarm image build | push | load`: builds and distributes the operator and server image. */
import { contextParts, contextTar, installedProgram } from '../../adapters/package/context';
import { registryAuth } from '../../adapters/registry-credentials';
import { type Images, type ImageSeen } from '../../adapters/swarm/images';
import { version } from '../../adapters/version';
import { nameOfBase, postgresIn } from '../../core/building/base';
import { addressOfHost } from '../../core/building/hosts';
import { buildArguments, POSTGRES_VERSIONS, type Recipe } from '../../core/building/recipe';
import { messageOf, OperatingError } from '../../core/errors';
import { builtImage, isLocal, USUAL_POSTGRES } from '../../core/swarm/image-name';
import { follow } from '../operator/docker-told';
import { DONE, refusal, type ExitCode } from '../exit';
import { type CliPorts } from '../ports';
import { createProgress } from '../text/progress';

export interface ImageOptions {
  readonly postgres?: number;
  readonly from?: string;
  readonly tag?: string;
  readonly network?: string;
  readonly to?: readonly string[];
}

// ── build ────────────────────────────────────────────────────────────────────────────────────────

export async function build(
  ports: CliPorts,
  name: string | undefined,
  options: ImageOptions,
  installed = installedProgram,
): Promise<ExitCode> {
  if (name !== undefined)
    throw refusal('NameMisplaced', `To set the name of the new image, use --tag ${name}`);
  const { output, connect, signal } = ports;
  const images = connect().images(signal);
  const recipe = await recipeFor(ports, images, options);
  const program = installed();
  const tag = options.tag ?? usualName(recipe);
  output.note(`Building ${tag} on the Docker daemon at ${images.address}.`);
  const messages = images.build({
    name: tag,
    context: contextTar(contextParts(program, recipe)),
    values: { ...buildArguments(recipe), ...proxies(options.network) },
    ...(options.network === undefined ? {} : { network: options.network }),
  });
  await follow(ports, messages, `build ${tag}`);
  output.print(`Built ${tag} with PostgreSQL ${recipe.postgres}.`);
  output.note(
    `Distribute the image to the other nodes with: pgswarm image ${isLocal(tag) ? 'load' : 'push'} ${tag}`,
  );
  return DONE;
}

const usualName = (recipe: Recipe): string => {
  const more = recipe.kind === 'image' ? nameOfBase(recipe.from, recipe.postgres) : '';
  return builtImage(version(), recipe.postgres, more);
};

async function recipeFor(
  ports: CliPorts,
  images: Images,
  { from, postgres }: ImageOptions,
): Promise<Recipe> {
  const wanted = postgres ?? USUAL_POSTGRES;
  if (from === undefined) return { kind: 'packages', postgres: supported(wanted) };
  const { environment } = (await images.find(from)) ?? (await pulled(ports, images, from));
  const found = postgresIn(environment) ?? postgres;
  if (found === undefined) {
    throw refusal(
      'VersionUnknown',
      `Could not detect the PostgreSQL version of ${from}. Specify it explicitly, for example with --postgres 17.`,
    );
  }
  if (postgres !== undefined && postgres !== found) {
    throw refusal('VersionDiffers', `Image ${from} contains PostgreSQL ${found}, not ${postgres}.`);
  }
  return { kind: 'image', postgres: supported(found), from };
}

function supported(postgres: number): number {
  if (POSTGRES_VERSIONS.some((each) => each === postgres)) return postgres;
  const text = `PostgreSQL ${postgres} is not supported. Supported versions: ${POSTGRES_VERSIONS.join(', ')}.`;
  throw refusal('VersionUnsupported', text);
}

async function pulled(ports: CliPorts, images: Images, name: string): Promise<ImageSeen> {
  ports.output.note(`Pulling ${name}.`);
  await follow(ports, images.pull(name, await registryAuth(name)), `pull ${name}`);
  const image = await images.find(name);
  if (image === null)
    throw refusal('ImageMissing', `Could not find image ${name} after pulling it.`);
  return image;
}

const PROXIES = ['http_proxy', 'https_proxy', 'no_proxy'];

/** A build on the host network inherits the proxy settings of the local environment. */
const proxies = (network: string | undefined): Readonly<Record<string, string>> =>
  Object.fromEntries(
    (network === 'host' ? PROXIES : [])
      .flatMap((name) => [name, name.toUpperCase()])
      .flatMap((name) => {
        const value = process.env[name];
        return value === undefined ? [] : [[name, value]];
      }),
  );

// ── push ─────────────────────────────────────────────────────────────────────────────────────────

export async function push(ports: CliPorts, name = usual()): Promise<ExitCode> {
  if (isLocal(name)) {
    const text = `Cannot push ${name}: the image name does not include a registry. Tag the image first: docker tag ${name} registry.example.com/${name}`;
    throw refusal('NoRegistry', text);
  }
  const images = ports.connect().images(ports.signal);
  await found(images, name);
  await follow(ports, images.push(name, await registryAuth(name)), `push ${name}`);
  ports.output.print(`Pushed ${name}.`);
  return DONE;
}

const usual = (): string => builtImage(version());

async function found(images: Images, name: string): Promise<ImageSeen> {
  const image = await images.find(name);
  if (image !== null) return image;
  const tag = name === usual() ? '' : ` --tag ${name}`;
  const text = `Image ${name} was not found on the Docker daemon at ${images.address}. Build it with: pgswarm image build${tag}`;
  throw refusal('ImageMissing', text);
}

// ── load ─────────────────────────────────────────────────────────────────────────────────────────

export async function load(
  ports: CliPorts,
  name: string | undefined,
  { to }: ImageOptions,
): Promise<ExitCode> {
  const { output, connect, signal } = ports;
  const image = name ?? usual();
  const from = connect().images(signal);
  const seen = await found(from, image);
  const failed: string[] = [];
  for (const host of to ?? (await otherNodes(from))) {
    try {
      const node = connect().images(signal, addressOfHost(host, from.address));
      const isNew = await bring(ports, { image, seen, from, node, host });
      output.print(`${host}: ${isNew ? 'loaded' : 'already has'} ${image}`);
    } catch (error) {
      // A failure on one node must not prevent loading the image on the others.
      if (!(error instanceof OperatingError) || signal.aborted) throw error;
      output.note(`${host}: ${messageOf(error)}`);
      failed.push(host);
    }
  }
  const [first] = failed;
  if (first === undefined) return DONE;
  const text = `Could not load ${image} on ${failed.join(', ')}. Specify how to reach each node (--to ada@${first}), or copy the image manually: docker save ${image} | ssh ${first} docker load`;
  throw refusal('NotEverywhere', text);
}

async function otherNodes(images: Images): Promise<readonly string[]> {
  const { own, all } = await images.nodes();
  return all.filter(({ id }) => id !== own).map(({ name }) => name);
}

interface Carried {
  readonly image: string;
  readonly seen: ImageSeen;
  readonly from: Images;
  readonly node: Images;
  readonly host: string;
}

/** Copies the image to a node. Returns false if the node already has it. */
async function bring(ports: CliPorts, carried: Carried): Promise<boolean> {
  const { image, seen, from, node, host } = carried;
  const isSame = (there: ImageSeen | null): boolean =>
    there?.createdAt === seen.createdAt && there.layers.join() === seen.layers.join();
  if (isSame(await node.find(image))) return false;
  const show = createProgress(ports);
  const messages = node.load(image, from, (bytes) =>
    show(`${host}: ${Math.round(bytes / 1e6)} MB`),
  );
  await follow(ports, messages, `load ${image} on ${host}`);
  return true;
}
