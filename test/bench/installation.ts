/** Installs the operator in a lab and runs the CLI against it, as a user would. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { productImage } from '../lab/images';
import { Lab, type UpOptions } from '../lab/lab';
import { resourceName } from '../lab/nodes';
import { step } from '../lab/progress';
import { attempt, LabError, run, waitFor, type Result } from '../lab/shell';
import { repository } from '../lab/stage';
import { type Place } from './load';

const program = join(repository, 'dist/main.js');
const stackFile = join(repository, 'manifests/pgswarm.yaml');
const stack = 'pgswarm';
const operatorService = `${stack}_operator`;
const operatorMaxMs = 120_000;
const statusMaxMs = 180_000;

export class Installation {
  readonly lab: Lab;
  readonly #environment: NodeJS.ProcessEnv;

  private constructor(lab: Lab, manager: string) {
    this.lab = lab;
    this.#environment = { ...process.env, DOCKER_HOST: manager };
  }

  /** Brings the lab up and installs the operator. */
  static async create(name: string, image: UpOptions['image']): Promise<Installation> {
    const lab = await Lab.open(name);
    await lab.up(image === undefined ? {} : { image });
    const installation = await Installation.find(name);
    await step('installing the operator', () => installation.#install());
    return installation;
  }

  /** Finds a running lab in which the operator is already installed. */
  static async find(name: string): Promise<Installation> {
    const lab = await Lab.find(name);
    const manager = (await lab?.manager()) ?? null;
    if (lab === null || manager === null) throw new LabError(`Could not connect to lab "${name}".`);
    if (!existsSync(program)) {
      await step('compiling the program', () => run(['npm', 'run', 'build'], { cwd: repository }));
    }
    return new Installation(lab, manager);
  }

  /** The daemon, network and image for containers that need to reach the nodes. */
  get place(): Place {
    const network = resourceName(this.lab.name);
    return { daemon: this.lab.hostDocker, network, image: productImage };
  }

  /** Runs the CLI and throws if it fails. */
  async pgswarm(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.#try(args);
    if (code !== 0) throw new Error(`pgswarm ${args.join(' ')}: ${stderr.trim() || stdout}`);
    return stdout.trim();
  }

  /** Returns null if the cluster does not exist or the status command fails. */
  async status(cluster: string): Promise<ClusterStatus | null> {
    const { code, stdout } = await this.#try(['status', cluster, '-o', 'json']);
    return code === 0 ? (JSON.parse(stdout) as ClusterStatus) : null;
  }

  /** Polls the status until `isReached` returns true. */
  async until(
    cluster: string,
    what: string,
    isReached: (status: ClusterStatus) => boolean,
  ): Promise<ClusterStatus> {
    let last: ClusterStatus | null = null;
    return waitFor(`${cluster} to be ${what}`, statusMaxMs, async () => {
      last = await this.status(cluster);
      return last !== null && isReached(last) ? last : undefined;
    }).catch((error: unknown) => {
      const seen = `The last status: ${JSON.stringify(last)}`;
      throw error instanceof LabError ? new LabError(`${error.message} ${seen}`) : error;
    });
  }

  #try(args: readonly string[]): Promise<Result> {
    return attempt([process.execPath, program, ...args], { env: this.#environment });
  }

  async #install(): Promise<void> {
    const env = { ...this.#environment, PGSWARM_IMAGE: productImage };
    // The image is loaded on the nodes and cannot be resolved in a registry.
    const deploy = ['docker', 'stack', 'deploy', '--resolve-image', 'never', '-c', stackFile];
    await run([...deploy, stack], { env });
    await waitFor('the operator to run with its key', operatorMaxMs, () => this.#isInstalled());
  }

  /** The operators restart once, after the operator leader creates the root key. */
  async #isInstalled(): Promise<true | undefined> {
    const format = '{{len .Spec.TaskTemplate.ContainerSpec.Secrets}} {{.UpdateStatus.State}}';
    const inspect = ['docker', 'service', 'inspect', '--format', format, operatorService];
    const seen = await attempt(inspect, { env: this.#environment });
    return /^[1-9]\d* completed/.test(seen.stdout) ? true : undefined;
  }
}
