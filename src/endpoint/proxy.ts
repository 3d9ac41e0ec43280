/** Runs HAProxy for `pooling: none` and applies routes to it through its Runtime API. */
import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import { chmod, mkdir, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Log } from '../adapters/log';
import {
  assignSlots,
  buildAddressMapCommands,
  buildHoldCommands,
  buildSlotCommands,
  hasSlots,
  isSupportedHaproxy,
  MIN_HAPROXY_VERSION,
  parseProxyLoad,
  renderHaproxyConfig,
  SHOW_LOAD_COMMAND,
  SHOW_SLOTS_COMMAND,
  WAIT_SCRIPT,
  type HaproxyEnvironment,
  type ProxySlots,
} from '../core/swarm/endpoint/haproxy';
import { parseProxyClients, type EndpointClient } from '../core/swarm/endpoint/clients';
import { intersectRanges } from '../core/swarm/endpoint/proxy-access';
import { type EndpointLoad, type ProxyAccess } from '../core/model/types/endpoint';
import { type EndpointRoute, type ServerRoutingReport } from '../core/swarm/endpoint/route';
import { errorMessage, OperatingError } from '../core/base/errors';
import { forwardOutput, retryUntilListening, waitForExit, type EndpointProgram } from './program';
import { RouteApplier } from './route-applier';

export interface ProxyOptions {
  readonly directory: string;
  readonly port: number;
  readonly maxClients: number;
  readonly log: Log;
  /** Called whenever a route has been applied, because a server may then be drained. */
  readonly onDrained: () => void;
}

/** The path of the HAProxy executable on Debian and Ubuntu. */
const PROGRAM = '/usr/sbin/haproxy';
const COMMAND_TIMEOUT_MS = 5000;
/** The grace period at shutdown. It is short because HAProxy refuses new connections during it. */
const SHUTDOWN_GRACE_MS = 1000;
/** Warnings about the unlimited idle time, which is intended, and about requested changes. */
const EXPECTED_OUTPUT =
  /missing timeouts|^ {3}\| [A-Za-z']|^\[NOTICE]|Server postgres\/s\d|has no server available|stopped \(cumulated/;

export class TransparentProxy implements EndpointProgram {
  readonly name = 'HAProxy';
  readonly measureEveryMs = 1000;
  readonly exited: Promise<string>;
  readonly #environment: HaproxyEnvironment;
  readonly #child: ChildProcess;
  readonly #routes: RouteApplier;
  #slots: ProxySlots = new Map();
  #appliedRanges = '';

  static async begin(options: ProxyOptions): Promise<TransparentProxy> {
    const { directory, port, maxClients } = options;
    requireSupportedVersion();
    await mkdir(directory, { recursive: true, mode: 0o700 });
    await chmod(directory, 0o700);
    const environment = {
      port,
      maxClients,
      socket: join(directory, 'haproxy.sock'),
      addressMap: join(directory, 'addresses.map'),
      script: join(directory, 'wait.lua'),
    };
    const configuration = join(directory, 'haproxy.cfg');
    await writeFile(environment.addressMap, '');
    await writeFile(environment.script, WAIT_SCRIPT);
    await writeFile(configuration, renderHaproxyConfig(environment));
    const child = spawn(PROGRAM, ['-db', '-f', configuration], {
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    const proxy = new TransparentProxy(environment, child, options);
    await retryUntilListening(() => proxy.#setRanges({}), proxy.exited);
    return proxy;
  }

  private constructor(environment: HaproxyEnvironment, child: ChildProcess, options: ProxyOptions) {
    this.#environment = environment;
    this.#child = child;
    this.#routes = new RouteApplier({
      name: this.name,
      log: options.log,
      apply: async (route) =>
        await (route.kind === 'open' ? this.#open(route.to) : this.#hold(route.isDeposed === true)),
      onApplied: options.onDrained,
      isRunning: () => this.#isRunning,
    });
    this.exited = waitForExit(child);
    forwardOutput(child, (line) => {
      if (!EXPECTED_OUTPUT.test(line)) options.log.info('HAProxy', { line });
    });
  }

  /** HAProxy cannot see transactions, so the server only waits until new connections avoid it. */
  isServerDrained(server: string): boolean {
    const route = this.#routes.applied;
    return route?.kind !== 'open' || route.to.every((each) => each.server !== server);
  }

  get appliedRoute(): EndpointRoute | null {
    return this.#routes.applied;
  }

  async measure(): Promise<EndpointLoad> {
    const reply = await this.#run([SHOW_LOAD_COMMAND]);
    const load = parseProxyLoad(reply);
    if (load === null) throw commandError([SHOW_LOAD_COMMAND], reply);
    return load;
  }

  async listClients(): Promise<readonly EndpointClient[]> {
    return parseProxyClients(await this.#run(['show sess all']));
  }

  send(route: EndpointRoute): void {
    this.#routes.send(route);
  }

  async end(): Promise<void> {
    this.#child.kill('SIGUSR1');
    await Promise.race([this.exited, sleep(SHUTDOWN_GRACE_MS, undefined, { ref: false })]);
    this.#child.kill('SIGTERM');
    await this.exited;
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }

  get #isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null && !this.#child.killed;
  }

  /**
   * Sessions on a server that is stopping are left for PostgreSQL to close, so that clients receive
   * its error message and the result of a commit that is under way.
   */
  async #hold(isDeposed: boolean): Promise<void> {
    if (isDeposed) await this.#setSlots(new Map());
    else await this.#changeSlots(buildHoldCommands(this.#slots), this.#slots, true);
  }

  async #open(to: readonly ServerRoutingReport[]): Promise<void> {
    const targets = to.flatMap(({ server, port, proxy }) =>
      proxy === undefined ? [] : [{ server, port, address: proxy.address }],
    );
    const slots = assignSlots(this.#slots, targets, to[0]?.servers ?? []);
    // The servers load new rules at different times, so admit only the addresses that all accept.
    await this.#setRanges(intersectRanges(to.map(({ proxy }) => proxy?.ranges ?? {})));
    await this.#setSlots(slots);
  }

  async #setSlots(slots: ProxySlots): Promise<void> {
    const commands = buildSlotCommands(this.#slots, slots);
    try {
      await this.#changeSlots(commands, slots, false);
      this.#slots = slots;
    } catch (error) {
      // Mark every affected slot as outdated, so that the next attempt disables it first.
      const outdated = { server: '', address: '', port: 0 };
      const affected = [...this.#slots.keys(), ...slots.keys()].filter(
        (slot) => slots.get(slot) !== this.#slots.get(slot),
      );
      this.#slots = new Map([...this.#slots, ...affected.map((slot) => [slot, outdated] as const)]);
      throw error;
    }
  }

  async #setRanges(ranges: ProxyAccess['ranges']): Promise<void> {
    const wanted = JSON.stringify(ranges);
    if (wanted === this.#appliedRanges) return;
    this.#appliedRanges = '';
    const { addressMap } = this.#environment;
    const prepare = `prepare map ${addressMap}`;
    const reply = await this.#run([prepare]);
    const [, version] = /created: (\d+)/.exec(reply) ?? [];
    if (version === undefined) throw commandError([prepare], reply);
    // One command per request, because a request must fit into HAProxy's buffer.
    for (const command of buildAddressMapCommands(addressMap, version, ranges)) {
      const error = await this.#run([command]);
      if (error !== '\n') throw commandError([command], error);
    }
    this.#appliedRanges = wanted;
  }

  async #changeSlots(
    commands: readonly string[],
    slots: ProxySlots,
    isHeld: boolean,
  ): Promise<void> {
    const reply = await this.#run([...commands, SHOW_SLOTS_COMMAND]);
    if (!hasSlots(reply, slots, isHeld)) throw commandError(commands, reply.split('#', 1).join());
  }

  /** Sends commands in one request and returns the reply. */
  async #run(commands: readonly string[]): Promise<string> {
    const socket = connect({ path: this.#environment.socket, timeout: COMMAND_TIMEOUT_MS });
    socket.once('timeout', () => socket.destroy(new Error('HAProxy did not respond in time')));
    socket.write(`${commands.join('; ')}\n`);
    return await text(socket);
  }
}

const commandError = (commands: readonly string[], reply: string): OperatingError =>
  new OperatingError(
    'transient',
    'ProgramFailed',
    `HAProxy command "${commands.join('; ')}" failed: ${reply.trim()}`,
  );

function requireSupportedVersion(): void {
  const hint = `pooling: none requires HAProxy ${MIN_HAPROXY_VERSION.join('.')} or later; rebuild the image with pgswarm image build`;
  let version: string;
  try {
    version = execFileSync(PROGRAM, ['-v'], { encoding: 'utf8' });
  } catch (error) {
    const message = `could not run HAProxy: ${errorMessage(error)}. ${hint}`;
    throw new OperatingError('fatal', 'ProgramFailed', message, error);
  }
  if (isSupportedHaproxy(version)) return;
  const message = `found ${version.split('\n', 1).join()}, but ${hint}`;
  throw new OperatingError('fatal', 'ProgramFailed', message);
}
