/**
 * The phases of a switchover, a failover and the promotion that ends a restore. No actor runs this
 * machine: its state is `ClusterState.change.phase`, so that a new operator leader can continue.
 * The rules decide when an event occurs, and the machine decides which phase follows.
 *
 * Only the old primary may accept writes until `promoting` is recorded, and only the new one
 * afterwards. No event leads back from there, so an unfinished promotion is replaced by a failover,
 * or is cancelled by a restore on its target.
 */
import { setup, transition } from 'xstate';
import { type RoleChange, type RoleChangePhase } from '../../model/state';

export type RoleChangeEvent =
  | 'beginSwitchover'
  | 'stopPrimary'
  | 'beginFailover'
  | 'repeatRollCall'
  | 'acceptRestore'
  | 'promote'
  | 'assessLoss'
  | 'finish'
  | 'abort'
  | 'cancel'
  | 'repairRecord';

type State = RoleChangePhase | 'idle';
type Transitions = Partial<Record<RoleChangeEvent, State>>;

/** Until the promotion is recorded, the old primary can keep its role. */
const REVERSIBLE: Transitions = { abort: 'idle', cancel: 'idle', repairRecord: 'idle' };

const states: Record<State, { on: Transitions }> = {
  idle: {
    on: {
      beginSwitchover: 'checkpointing',
      beginFailover: 'electing',
      acceptRestore: 'promoting',
      cancel: 'idle',
      repairRecord: 'idle',
    },
  },
  checkpointing: { on: { stopPrimary: 'stopping', beginFailover: 'electing', ...REVERSIBLE } },
  stopping: { on: { promote: 'promoting', beginFailover: 'electing', ...REVERSIBLE } },
  electing: { on: { promote: 'promoting', repeatRollCall: 'electing', ...REVERSIBLE } },
  promoting: {
    on: {
      finish: 'idle',
      beginFailover: 'electing',
      assessLoss: 'promoting',
      // Neither event returns the role to the old primary.
      cancel: 'idle',
      repairRecord: 'promoting',
    },
  },
};

export const roleChangeMachine = setup({
  types: { events: {} as { type: RoleChangeEvent } },
}).createMachine({ id: 'roleChange', initial: 'idle', states });

/** A newer operator may have recorded a phase that this one does not know. */
export const isKnownPhase = (phase: string): boolean => phase in states;

/**
 * Returns the role change after an event, or null if it has ended. `details` replaces all other
 * fields. Throws if the current phase does not allow the event, so that nothing is recorded.
 */
export function advanceRoleChange(
  current: RoleChange | null,
  type: RoleChangeEvent,
  details: Omit<RoleChange, 'phase'> | null = current,
): RoleChange | null {
  const phase = current?.phase ?? 'idle';
  // A rollback discards even a role change that this version cannot continue.
  if (!isKnownPhase(phase) && (type === 'cancel' || type === 'repairRecord')) return null;
  const snapshot = roleChangeMachine.resolveState({ value: phase, context: {} });
  if (!snapshot.can({ type })) throw new Error(`${type} is not allowed in the phase ${phase}`);
  const [{ value }] = transition(roleChangeMachine, snapshot, { type });
  return value === 'idle' || details === null ? null : { ...details, phase: value };
}
