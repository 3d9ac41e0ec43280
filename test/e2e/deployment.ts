/** The test lab with the operator installed. All end-to-end suites share it. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { dump, load } from 'js-yaml';
import { FILL_WAL_SEGMENT_SQL } from '../../src/adapters/postgres/sql';
import { type LeaderRecord } from '../../src/core/availability/failover/leadership';
import { LEADER_RECORD_NAME } from '../../src/core/base/names';
import { type ClusterState } from '../../src/core/model/state';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { productImage } from '../lab/images';
import { Lab, type UpOptions } from '../lab/lab';
import { attempt, pause, run, waitFor, type Result } from '../lab/shell';
import { withDirectAccess } from '../support/documents';
import { LabObserver, type Container } from './lab-observer';

export const ROOT = join(__dirname, '../..');
const LAB = process.env['PGSWARM_TEST_LAB'] ?? 'test';
/** Whether the lab already has the current image. */
const HAS_IMAGE = process.env['PGSWARM_TEST_IMAGE'] === 'existing';

const INSPECTION_COMMANDS: readonly string[] = [
  'connect',
  'events',
  'page',
  'psql',
  'status',
  'plan',
  'why',
];
/** The longest time that any operation should take in a healthy lab. */
const DEFAULT_TIMEOUT_MS = 120_000;

const NO_LEADER = /currently no operator leader/;

/**
 * Stops a server's startup process as a debugger does, because pgswarm would resume it after SIGSTOP.
 * Prints the PID of the tracer, whose exit releases it. 0x4206 is PTRACE_SEIZE, and 0x4207 PTRACE_INTERRUPT.
 */
const HOLD_STARTUP_PROCESS = String.raw`
  my ($pid) = grep { open(my $f, "/proc/$_/cmdline"); <$f> =~ /^postgres: $ARGV[0]: startup/ }
    map { /(\d+)/ } glob '/proc/[0-9]*';
  pipe(my $held, my $report);
  if (my $tracer = fork) { close $report; <$held> or die 'could not trace'; print $tracer; exit }
  syscall(${process.arch === 'arm64' ? 117 : 101}, $_, $pid + 0, 0, 0) == 0 or die $! for 0x4206, 0x4207;
  print $report "held\n";
  close $_ for $report, STDIN, STDOUT, STDERR;
  sleep`;

export class Deployment {
  /** The labs that already run the current build. All test files share one process. */
  static readonly #opened = new Set<string>();
  readonly lab: Lab;
  readonly #folder = mkdtempSync(join(tmpdir(), 'pgswarm-'));
  readonly #observer: LabObserver;
  #movesSwarmLead = false;

  private constructor(lab: Lab) {
    this.lab = lab;
    this.#observer = new LabObserver(lab);
  }

  /** Starts the lab, deploys the stack and deletes clusters left by an earlier run. */
  static async open(name = LAB, options: UpOptions = {}): Promise<Deployment> {
    const lab = await Lab.open(name);
    await lab.up({
      image: HAS_IMAGE || Deployment.#opened.size > 0 ? 'existing' : 'build',
      ...options,
    });
    const deployment = new Deployment(lab);
    await deployment.#deployStack();
    if (!(await deployment.#runsWhatWasBuilt())) {
      await deployment.update('service update --force -q -d pgswarm_operator'.split(' '));
    }
    Deployment.#opened.add(name);
    await deployment.clear();
    return deployment;
  }

  /**
   * Every deployment restarts the operators twice, so it is skipped if the manifests and the service
   * are unchanged since the last one.
   */
  async #deployStack(): Promise<void> {
    const manifests = ['pgswarm', 'page'].map((name) => join(ROOT, `manifests/${name}.yaml`));
    const record = join(ROOT, '.build', `stack-${this.lab.name}`);
    const fingerprint = async (): Promise<string> =>
      JSON.stringify([
        productImage,
        manifests.map((path) => readFileSync(path, 'utf8')),
        await this.#operatorService(),
      ]);
    if (existsSync(record) && readFileSync(record, 'utf8') === (await fingerprint())) return;
    await this.update(['stack', 'deploy', ...manifests.flatMap((path) => ['-c', path]), 'pgswarm']);
    writeFileSync(record, await fingerprint());
  }

  /** Returns the definition of the operator service without the root key, which the leader adds. */
  async #operatorService(): Promise<unknown> {
    const id = await this.docker(['service', 'ls', '-q', '--filter', 'name=pgswarm_operator']);
    if (id === '') return null;
    const spec = await this.docker(['service', 'inspect', '--format', '{{json .Spec}}', id]);
    const withoutRootKey = (key: string, value: unknown): unknown => {
      if (key !== 'Secrets') return value;
      const others = (value as { readonly SecretName: string }[]).filter(
        ({ SecretName }) => !SecretName.startsWith('pgswarm.root-key'),
      );
      return others.length === 0 ? undefined : others;
    };
    return [id, JSON.parse(spec, withoutRootKey)];
  }

  /** Compares image IDs, because a running container keeps its image when the tag is reassigned. */
  async #runsWhatWasBuilt(): Promise<boolean> {
    const operators = await this.containers('pgswarm_operator');
    const isCurrent = operators.map(async ({ node, id }) => {
      const images = `docker inspect -f {{.Image}} ${id}; docker image inspect -f {{.Id}} ${productImage}`;
      const { stdout } = await this.lab.exec(node, ['sh', '-c', images]);
      const [running, built] = stdout.split('\n');
      return running === built;
    });
    return (await Promise.all(isCurrent)).every(Boolean);
  }

  /** Updates the operator service, retrying if Swarm rejects a concurrent update. */
  async update(args: readonly string[]): Promise<void> {
    await waitFor('Swarm to accept the operator update', 60_000, async () => {
      const { code, stderr } = await attempt(['docker', '-H', await this.manager(), ...args]);
      if (code !== 0 && !stderr.includes('out of sequence')) throw new Error(stderr);
      return code === 0 ? true : undefined;
    });
  }

  /** Enables or disables the equivalent of `pgswarm install --move-swarm-lead`. */
  async letMoveSwarmLead(isWanted: boolean): Promise<void> {
    if (isWanted === this.#movesSwarmLead) return;
    const change = isWanted
      ? ['--env-add', 'PGSWARM_MOVE_SWARM_LEAD=on']
      : ['--env-rm', 'PGSWARM_MOVE_SWARM_LEAD'];
    await this.update(['service', 'update', '-q', ...change, 'pgswarm_operator']);
    this.#movesSwarmLead = isWanted;
  }

  /** Deletes all clusters and their data. */
  async clear(): Promise<void> {
    // Reverse order deletes a restored cluster before the source whose archive it mounts.
    for (const cluster of (await this.clusters()).toSorted().toReversed()) {
      // An aborted run may have left the cluster paused. A failure to resume is ignored.
      await this.pgswarm('resume', cluster);
      // The same applies to an import that still follows its source, which blocks the deletion.
      await this.pgswarm('cutover', cluster, '--cancel', '--yes', '--wait=30');
      await this.mustPgswarm('delete', cluster, '--volumes', '--yes');
    }
  }

  /** Names of the clusters in the store. */
  async clusters(): Promise<readonly string[]> {
    const names = await this.docker(['config', 'ls', '--format', '{{.Name}}']);
    return [...names.matchAll(/^pgswarm\.(.+)\.spec$/gm)].map((match) => match[1]!);
  }

  /** Runs a `docker` command on a reachable manager. */
  async docker(args: readonly string[]): Promise<string> {
    return run(['docker', '-H', await this.manager(), ...args]);
  }

  /** Creates a Docker secret, replacing any left by an earlier run. */
  async secret(name: string, text: string): Promise<void> {
    const docker = ['docker', '-H', await this.manager(), 'secret'];
    await attempt([...docker, 'rm', name]);
    await run([...docker, 'create', name, '-'], { input: text });
  }

  /** Returns the address at which the lab's nodes reach this machine. */
  addressForNodes(): string {
    const network = this.lab.address('n1').split('.').slice(0, 3).join('.');
    const own = Object.values(networkInterfaces()).flatMap((all) => all ?? []);
    const found = own.find(({ address }) => address.startsWith(`${network}.`));
    if (found === undefined) throw new Error(`this machine has no address in ${network}.0/24`);
    return found.address;
  }

  async manager(): Promise<string> {
    const manager = await this.#observer.manager();
    if (manager === null) throw new Error('no manager in the lab is reachable');
    return manager;
  }

  /** Runs the compiled CLI in a child process. */
  async pgswarm(...args: readonly string[]): Promise<Result> {
    const env = { ...process.env, DOCKER_HOST: await this.manager() };
    return attempt([process.execPath, join(ROOT, 'dist/main.js'), ...args], { env });
  }

  /**
   * Runs the CLI and throws on failure. Inspection commands are retried while there is no operator
   * leader, because the operators restart shortly after deployment.
   */
  async mustPgswarm(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = INSPECTION_COMMANDS.includes(args[0] ?? '')
      ? await waitFor('an operator leader', 30_000, async () => {
          const result = await this.pgswarm(...args);
          // A command that waited for a leader and then succeeded prints the same message.
          return result.code !== 0 && NO_LEADER.test(result.stderr) ? undefined : result;
        })
      : await this.pgswarm(...args);
    if (code !== 0) {
      throw new Error(`pgswarm ${args.join(' ')} exited with code ${code}: ${stderr}${stdout}`);
    }
    return stdout;
  }

  /** Writes a cluster file as a user would. */
  file(name: string, text: string): string {
    const path = join(this.#folder, name);
    writeFileSync(path, text);
    return path;
  }

  /** Writes a cluster file with the settings of `withDirectAccess`. */
  directFile(name: string, text: string): string {
    return this.file(name, dump(withDirectAccess(load(text)), { noRefs: true }));
  }

  async status(cluster: string): Promise<ClusterStatus | null> {
    return await this.#observer.status(cluster);
  }

  /** Waits until the status satisfies `isReached`. The timeout error includes the last status. */
  async until(
    cluster: string,
    what: string,
    isReached: (status: ClusterStatus) => boolean,
    patienceMs = DEFAULT_TIMEOUT_MS,
  ): Promise<ClusterStatus> {
    const signal = AbortSignal.timeout(patienceMs);
    let last: ClusterStatus | null = null;
    while (!signal.aborted) {
      last = await this.status(cluster).catch(() => null);
      if (last !== null && isReached(last)) return last;
      for await (const seen of this.#observer.changes(cluster, signal)) {
        last = seen;
        if (isReached(seen)) return seen;
      }
      await pause(200);
    }
    throw new Error(
      `${cluster}: ${what} was not reached; status: ${JSON.stringify(last, null, 1)}`,
    );
  }

  /**
   * Also waits for the standbys to stream, because the phase can be Ready before they reconnect.
   * Ignores the forecast of a full disk, because other labs write to the same disk.
   */
  async ready(cluster: string, primary?: string): Promise<ClusterStatus> {
    return this.until(
      cluster,
      `Ready${primary === undefined ? '' : ` with ${primary} as primary`}`,
      ({ phase, conditions, primary: now, servers }) =>
        ['Ready', 'Degraded'].includes(phase) &&
        conditions.every(({ status, reason }) => status === 'True' || reason === 'FillingUp') &&
        (primary === undefined || now === primary) &&
        servers.every(({ name, state, late }) => name === now || state === 'streaming' || late),
    );
  }

  /** Waits until these standbys are known to have every commit, which a failover requires by default. */
  async untilGuaranteed(cluster: string, standbys: string): Promise<ClusterStatus> {
    return this.until(
      cluster,
      `every commit on ${standbys}`,
      ({ synchronous }) => synchronous?.guaranteed === standbys,
    );
  }

  /** Runs a query as the owner with `pgswarm psql`. */
  async sql(cluster: string, query: string): Promise<string> {
    return (await this.mustPgswarm('psql', cluster, '--', '-qAt', '-c', query)).trim();
  }

  /** Polls the state record until the role change reaches this phase. */
  async untilPhase(cluster: string, phase: string): Promise<void> {
    await waitFor(`phase ${phase}`, 30_000, async () => {
      const state = await this.record<ClusterState>(`pgswarm.${cluster}.state`);
      return state.change?.phase === phase ? true : undefined;
    });
  }

  /** Reads a record from the store. */
  async record<T>(name: string): Promise<T> {
    return await this.#observer.record<T>(name);
  }

  /** Returns the node of the operator leader. */
  async leaderNode(): Promise<string> {
    const { holder } = await this.record<LeaderRecord>(LEADER_RECORD_NAME);
    return /^(n\d+)-/.exec(holder)![1]!;
  }

  /** Kills the operator leader and waits for a new leader. */
  async killLeader(): Promise<void> {
    const { epoch } = await this.record<LeaderRecord>(LEADER_RECORD_NAME);
    const node = await this.leaderNode();
    const [operator] = (await this.containers('pgswarm_operator')).filter(
      (container) => container.node === node,
    );
    await this.lab.exec(node, ['docker', 'kill', operator!.id]);
    await waitFor('another operator to lead', 60_000, async () => {
      const record = await this.record<LeaderRecord>(LEADER_RECORD_NAME);
      return record.epoch > epoch ? true : undefined;
    });
  }

  /** Kills the container of a service and waits for its replacement. */
  async killContainer(service: string): Promise<void> {
    await this.replacing(service, async ({ node, id }) => {
      await this.lab.exec(node, ['docker', 'kill', id]);
    });
  }

  /** Kills the primary's container. A new one could resume the role, so none starts before the failover. */
  async forceFailover(cluster: string): Promise<void> {
    const { primary, term } = (await this.status(cluster))!;
    await this.replacing(`pgswarm-${cluster}-${primary ?? ''}`, async ({ node, id }) => {
      await this.docker(['node', 'update', '--availability', 'pause', node]);
      try {
        await this.lab.exec(node, ['docker', 'kill', id]);
        await this.until(cluster, 'another term', (status) => status.term > term);
      } finally {
        await this.docker(['node', 'update', '--availability', 'active', node]);
      }
    });
  }

  /** Does something that makes Swarm replace a service's container, and waits for the new one. */
  async replacing(service: string, what: (old: Container) => Promise<void>): Promise<void> {
    const [old] = await this.containers(service);
    await what(old!);
    await waitFor(`another container of ${service}`, DEFAULT_TIMEOUT_MS, async () => {
      const [now] = await this.containers(service);
      return now === undefined || now.id === old!.id ? undefined : true;
    });
  }

  /** Waits for a line in a service's log. */
  async untilLogged(service: string, pattern: RegExp): Promise<void> {
    await waitFor(`${String(pattern)} in the log of ${service}`, DEFAULT_TIMEOUT_MS, async () =>
      pattern.test(await this.logs(service)) ? true : undefined,
    );
  }

  /**
   * Reads the logs of a service's containers directly from the nodes, because `docker service logs`
   * can hang after a node changes role.
   */
  async logs(service: string): Promise<string> {
    const filter = `label=com.docker.swarm.service.name=${service}`;
    const script = `for c in $(docker ps -aq --filter ${filter}); do docker logs $c 2>&1; done`;
    const texts = await Promise.all(
      this.lab.nodes().map((node) => this.lab.exec(node, ['sh', '-c', script])),
    );
    return texts.map(({ stdout }) => stdout).join('');
  }

  /** Saves the server and operator logs in `.build/e2e` for diagnosing a failure. */
  async keepLogs(cluster: string, name: string): Promise<void> {
    const folder = join(ROOT, '.build/e2e', name);
    mkdirSync(folder, { recursive: true });
    const services = await this.docker(['service', 'ls', '--format', '{{.Name}}']);
    const ours = (each: string): boolean =>
      each === 'pgswarm_operator' || each.startsWith(`pgswarm-${cluster}-`);
    for (const service of services.split('\n').filter(ours)) {
      writeFileSync(join(folder, `${service}.log`), await this.logs(service));
    }
  }

  /** Runs a query as `postgres` inside a server's container. */
  async asSuperuser(cluster: string, server: string, sql: string): Promise<string> {
    const psql = ['psql', '-h', '/run/pgswarm', '-U', 'postgres', '-qAt', '-c', sql];
    return this.inside(`pgswarm-${cluster}-${server}`, psql);
  }

  /**
   * Suspends WAL replay on a standby until the returned function is called. It avoids
   * `pg_wal_replay_pause()`, because the operator detects that and refuses a switchover.
   */
  async holdReplay(cluster: string, server: string): Promise<() => Promise<void>> {
    await this.#fillSegment(cluster, server);
    const [container] = await this.containers(`pgswarm-${cluster}-${server}`);
    if (container === undefined) throw new Error(`${server} has no running container`);
    const onNode = async (...argv: readonly string[]): Promise<string> => {
      const { code, stdout, stderr } = await this.lab.exec(container.node, argv);
      if (code !== 0) throw new Error(`could not hold or release ${server}: ${stderr}`);
      return stdout;
    };
    const tracer = await onNode('perl', '-e', HOLD_STARTUP_PROCESS, server);
    return async () => {
      await onNode('sh', '-c', `kill ${tracer.trim()}`);
    };
  }

  /**
   * Fills the open segment in advance. A switchover would otherwise write up to 16 MB to fill it,
   * which would put a suspended standby over the lag limit.
   */
  async #fillSegment(cluster: string, standby: string): Promise<void> {
    const { primary } = await this.ready(cluster);
    const ask = async (server: string, query: string): Promise<string> =>
      (await this.asSuperuser(cluster, server, query)).trim();
    await ask(primary ?? '', FILL_WAL_SEGMENT_SQL);
    await ask(primary ?? '', 'checkpoint');
    const end = await ask(primary ?? '', 'select pg_current_wal_flush_lsn()');
    const replayed = `select pg_last_wal_replay_lsn() >= '${end}'`;
    await waitFor(`${standby} to replay ${end}`, 30_000, async () =>
      (await ask(standby, replayed)) === 't' ? true : undefined,
    );
  }

  /** Runs a command in the one container of a service. */
  async inside(service: string, argv: readonly string[]): Promise<string> {
    const [container] = await this.containers(service);
    if (container === undefined) throw new Error(`${service} has no running container`);
    const { code, stdout, stderr } = await this.#observer.inside(container, argv);
    if (code !== 0) throw new Error(`${argv.join(' ')} in ${service}: ${stderr}`);
    return stdout.trim();
  }

  /** Returns the image of a service's container, or null if none is running. */
  async imageOf(service: string): Promise<string | null> {
    const [container] = await this.containers(service);
    if (container === undefined) return null;
    const inspect = ['docker', 'inspect', '--format', '{{.Config.Image}}', container.id];
    const { code, stdout } = await this.lab.exec(container.node, inspect);
    return code === 0 ? stdout.trim() : null;
  }

  /** Lists the running containers of a service and their nodes. */
  async containers(service: string): Promise<readonly Container[]> {
    return await this.#observer.containers(service);
  }
}
