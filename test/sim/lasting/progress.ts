/**
 * L4: writes resume while the faults remain, unaided if that is safe, and otherwise after the command
 * that the status names. S15: `Ready`, `Synchronous` and `simulate` promise no more than happens.
 */
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { assertNoConflict } from '../../../src/cli/submit-request';
import {
  evaluateConditions,
  type EvaluatedCondition,
} from '../../../src/core/reporting/conditions/verdicts';
import { errorMessage } from '../../../src/core/base/errors';
import { specRecordName } from '../../../src/core/base/names';
import { type ClusterState } from '../../../src/core/model/state';
import { resolveFailureTargets } from '../../../src/core/reporting/what-if/failure-targets';
import { predictFailureImpact } from '../../../src/core/reporting/what-if/what-if';
import { type WorldEvent } from '../world/journal';
import { type Postgres } from '../world/postgres';
import { contains, type Position } from '../world/wal';
import { type World } from '../world/world';
import { CONTAINER_REMOVED, POWER_LOST, type OpenFault } from './faults';
import { PositionWitnesses } from './position-witnesses';
import { promotionWarning } from '../../../src/cli/commands/promote';
import { type ConditionType } from '../../../src/core/model/condition-result';

/** The time within which writes must resume. It includes elections of Swarm and of the operators. */
export const PROGRESS_MS = 90_000;
/** Commits count only if they continue for longer than a lease and its extension. */
const STEADY_MS = 12_000;
/** A prediction cannot account for a failed manager until Swarm has marked it as down. */
const NODE_DOWN_MS = 25_000;
const GAP_MS = 1_000;
const ADVICE = /pgswarm promote \S+ (?:SERVER|\w+(?= --))((?: --[a-z-]+)*)/;

export class Progress {
  readonly #world: World;
  readonly #open: OpenFault[];
  readonly #witnesses: PositionWitnesses;
  #decided: (Extract<WorldEvent, { kind: 'decided' }> & { readonly atMs: number }) | null = null;
  #commit: { readonly at: Position; readonly atMs: number } | null = null;
  /** The end of the WAL that the previous primary may have acknowledged before a failover. */
  #confirmed: Position | null = null;

  constructor(world: World, open: OpenFault[]) {
    this.#world = world;
    this.#open = open;
    this.#witnesses = new PositionWitnesses(world);
    world.listen((event, atMs) => {
      if (event.kind === 'state' && event.before !== null) {
        const { before, after } = event;
        if (after.term !== before.term) this.#confirmed = findConfirmedEnd(world, before, after);
      }
      if (event.kind === 'decided') this.#decided = { ...event, atMs };
      if (event.kind === 'acknowledged') this.#commit = { at: event.at, atMs };
    });
  }

  /** Returns the violated invariant and a description, or null. */
  async check(commandsLeft = 2): Promise<readonly [string, string] | null> {
    if (await this.#doWritesResume()) return this.#checkSynchronous();
    const ready = this.#condition('Ready');
    if (ready?.kind === 'met' && this.#silentMs > STEADY_MS) {
      return ['S15', 'the cluster is reported as ready, but no commit is acknowledged'];
    }
    if (!this.#canServe()) return null;
    const message = ready?.message ?? 'no operator leads';
    const flags = ADVICE.exec(message)?.[1];
    if (commandsLeft === 0) return ['L4', `the named commands had no effect: ${message}`];
    if (this.#activateNamedNode(message)) return await this.check(commandsLeft - 1);
    if (this.#needsNoHelp()) return ['L4', `writes did not resume unaided: ${message}`];
    if (message.includes('durability to preferred')) {
      this.#lowerDurability();
      return await this.check(commandsLeft - 1);
    }
    if (flags === undefined) return ['L4', `the status names no command: ${message}`];
    try {
      await this.#promote(flags);
    } catch (error) {
      return ['L4', `promote${flags} is refused: ${errorMessage(error)}`];
    }
    return await this.check(commandsLeft - 1);
  }

  get #silentMs(): number {
    return this.#world.scheduler.nowMs - (this.#commit?.atMs ?? 0);
  }

  async #doWritesResume(): Promise<boolean> {
    const { scheduler } = this.#world;
    let steadyMs = 0;
    for (let ms = 0; ms < PROGRESS_MS + STEADY_MS && steadyMs < STEADY_MS; ms += GAP_MS) {
      await scheduler.runFor(GAP_MS);
      steadyMs = this.#silentMs < GAP_MS ? steadyMs + GAP_MS : 0;
    }
    return steadyMs >= STEADY_MS;
  }

  #condition(name: ConditionType): EvaluatedCondition | undefined {
    if (this.#decided === null) return undefined;
    const { situation, decision, atMs } = this.#decided;
    if (this.#world.scheduler.nowMs - atMs > STEADY_MS) return undefined;
    const view = buildClusterView(situation, situation.state!);
    return evaluateConditions(view, decision).find(({ type }) => type === name);
  }

  #checkSynchronous(): readonly [string, string] | null {
    const copies = this.#world.nodes.filter(
      ({ postgres }) => postgres?.data != null && contains(postgres.end, this.#commit!.at),
    );
    return this.#condition('Synchronous')?.kind === 'met' && copies.length < 2
      ? ['S15', 'replication is reported as synchronous, but no standby has the last commit']
      : null;
  }

  /** Powers off the primary's node, if `simulate` predicts a failover in that case. */
  async checkPrediction(): Promise<readonly [string, string] | null> {
    const world = this.#world;
    if (this.#open.length === 0) return null;
    await world.scheduler.runFor(NODE_DOWN_MS - STEADY_MS);
    if (this.#condition('Ready')?.kind !== 'met') return null;
    const { situation, node: leadingNode } = this.#decided!;
    const state = situation.state!;
    const { node } = world.server(state.primary!)!;
    const targets = resolveFailureTargets(buildClusterView(situation, state), [node.name]);
    if (targets.kind !== 'lost') throw new Error(targets.message);
    if (
      predictFailureImpact(situation, state, targets.lost, { leadingNode }).outcome !== 'promoted'
    ) {
      return null;
    }
    world.trace('fault', () => `${node.name} loses power, as simulated`);
    this.#open.push({ node, fault: POWER_LOST, heal: POWER_LOST.begin(node, world) });
    for (let ms = 0; ms < PROGRESS_MS; ms += GAP_MS) {
      await world.scheduler.runFor(GAP_MS);
      if (world.state?.primary !== state.primary) return null;
    }
    return [
      'S15',
      `simulate predicted a failover: ${this.#condition('Ready')?.message ?? 'no operator leads'}`,
    ];
  }

  /** The servers without a fault whose data is usable by itself, most advanced first. */
  #survivors(): readonly Postgres[] {
    return this.#world.nodes
      .filter((node) => this.#open.every((each) => each.node !== node))
      .filter(({ volume }) => volume?.markers.isRewindInterrupted === false)
      .flatMap(({ postgres }) => (postgres?.data?.consistentFrom === null ? postgres : []))
      .toSorted((a, b) => b.end.branch.timeline - a.end.branch.timeline || b.end.lsn - a.end.lsn);
  }

  #canServe(): boolean {
    const { nodes, raft, spec } = this.#world;
    const hasOperator = nodes.some(
      (node) =>
        node.operator !== null &&
        raft.isServing(node.name) &&
        this.#open.every((each) => each.node !== node || each.fault.sparesOperator === true),
    );
    const { synchronous } = spec.replication;
    const needed = synchronous?.durability === 'required' ? synchronous.number + 1 : 1;
    return hasOperator && this.#survivors().length >= needed;
  }

  #needsNoHelp(): boolean {
    const state = this.#world.state!;
    const { mode, priorities } = this.#world.spec.failover;
    const survivors = this.#survivors();
    const names = survivors.map(({ server }) => server);
    if (names.includes(state.primary ?? '')) return true;
    const isAsynchronous = this.#world.spec.replication.isAsynchronous === true;
    if (state.sync.wanted === null && !(isAsynchronous && this.#witnesses.exist(names))) {
      return false;
    }
    // A survivor that is behind another cannot know that the rest was never acknowledged.
    const isFit = ({ server, end, data }: Postgres): boolean =>
      priorities[server] !== 0 &&
      data?.isStandby === true &&
      (state.sync.wanted === null
        ? end.branch.timeline >= (state.timeline ?? 0)
        : this.#confirmed === null || contains(end, this.#confirmed)) &&
      contains(end, this.#commit!.at) &&
      contains(end, survivors[0]!.end);
    return mode === 'automatic' && survivors.some(isFit) && haveQuorums(state, names);
  }

  /**
   * A server that only an update can repair needs a new container, which a paused node does not start.
   * Any other server on such a node must have kept its container.
   */
  #activateNamedNode(message: string): boolean {
    const node = this.#world.nodes.find(
      ({ name, isPaused, postgres }) =>
        isPaused &&
        postgres?.temper.isDiskFull === true &&
        message.includes(`docker node update --availability active ${name}`),
    );
    if (node === undefined) return false;
    this.#world.trace('user', () => `activate ${node.name}`);
    node.fill();
    return true;
  }

  #lowerDurability(): void {
    this.#world.trace('user', () => 'apply durability: preferred');
    this.#world.changeSpec((spec) => ({
      ...spec,
      replication: {
        ...spec.replication,
        synchronous: { ...spec.replication.synchronous!, durability: 'preferred' },
      },
    }));
  }

  /** Acts as an administrator, who makes sure that the primary is down before saying so. */
  async #promote(flags: string): Promise<void> {
    const world = this.#world;
    const primaryIsDead = flags.includes('--primary-is-dead');
    assertNoConflict(world.state!, { kind: 'promote' });
    if (primaryIsDead) {
      const { node } = world.server(world.state!.primary!)!;
      this.#open.push({
        node,
        fault: CONTAINER_REMOVED,
        heal: CONTAINER_REMOVED.begin(node, world),
      });
      // The command is refused while the primary's last report is fresh and shows it running.
      const { situation } = this.#decided!;
      if (buildClusterView(situation, situation.state!).primary?.asPrimary != null) {
        await world.scheduler.runFor(STEADY_MS);
      }
    }
    const request = {
      to: this.#survivors()[0]!.server,
      at: this.#decided!.situation.now,
      by: 'simulation',
      waitMs: 3_600_000,
      acceptsLoss: flags.includes('--accept-data-loss'),
      primaryIsDead,
    };
    const { situation } = this.#decided!;
    // This throws if the command would refuse the request.
    promotionWarning(buildClusterView(situation, situation.state!), request.to, {
      acceptDataLoss: request.acceptsLoss,
      primaryIsDead,
    });
    world.trace('user', () => `promote ${request.to}${flags}`);
    world.changeState((state) => ({ ...state, request, abortedSwitchover: null }));
    world.swarm.announce('config', specRecordName(world.cluster));
  }
}

/**
 * The end of the WAL that a failover's new primary shares with enough synchronous standbys of the old
 * one. No operator can tell whether that WAL contains commits, so a later candidate needs all of it.
 */
function findConfirmedEnd(
  world: World,
  { sync }: ClusterState,
  { change, primary }: ClusterState,
): Position | null {
  const endOf = (name: string): Position | null => {
    const postgres = world.server(name)?.node.postgres;
    return postgres?.data == null ? null : postgres.end;
  };
  const chosen = endOf(primary ?? '');
  if (change?.kind !== 'failover' || sync.wanted === null || chosen === null) return null;
  const ends = sync.wanted.names
    .flatMap((name) => endOf(name) ?? [])
    .filter((end) => contains(chosen, end))
    .toSorted((a, b) => b.lsn - a.lsn);
  return ends[sync.wanted.number - 1] ?? null;
}

/** Whether these servers can exclude the primary, and include one that confirmed each commit. */
function haveQuorums({ contract, sync, change }: ClusterState, names: readonly string[]): boolean {
  const peers = contract?.peers.filter((name) => names.includes(name)) ?? [];
  if (peers.length <= (contract?.maySkip ?? 0)) return false;
  if (sync.wanted === null) return true;
  const set =
    sync.guaranteed ??
    sync.termHolders ??
    (change?.phase === 'promoting' || sync.isInitial === true ? sync.wanted : null);
  return set !== null && set.names.filter((name) => !names.includes(name)).length < set.number;
}
