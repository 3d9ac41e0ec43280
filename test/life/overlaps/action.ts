/** An operation, request or fault that can be one half of an overlap. */
import { type OperationKind, type RequestKind } from '../../../src/core/model/types/operations';
import { type Random } from '../../sim/kernel/random';
import { document, type Life, type Wanted } from '../life';
import { CLUSTER, type Typed } from '../place/place';

/** The state in which the cluster must be before an overlap. */
export type Background = 'ordinary' | 'import' | 'declared-upgrade' | 'undecided-upgrade';

export interface Turn {
  readonly life: Life;
  readonly random: Random;
  /** A standby that can be promoted. */
  readonly target: string;
  /** The standby that this action may stop. */
  readonly standby: string;
}

export interface Run {
  readonly begin: () => Promise<Typed>;
  /** Ends the state that the action leaves behind. */
  readonly end?: (result: Typed) => Promise<unknown>;
}

export interface Action {
  /** The rows of the table of conflicts. Absent for a fault. */
  readonly requests?: readonly RequestKind[];
  /** The column under which the action runs. Absent if it ends at once. */
  readonly runsAs?: OperationKind;
  readonly needs?: Background;
  /** Whether the action ends its background, so that no other overlap can follow. */
  readonly isFinal?: true;
  /** Whether an asynchronous cluster may lose commits. */
  readonly isLossy?: true;
  /** If set, the command may fail only with this message when it is interrupted. */
  readonly failsOnlyWith?: string;
  /** Whether the action loads the slow database. */
  readonly loads?: true;
  /** Whether the import's source keeps the data, and the cluster is given up. */
  readonly abandonsImport?: true;
  /** Runs before either action of the overlap begins. */
  readonly prepare: (turn: Turn) => Run | Promise<Run>;
}

export type Actions = Readonly<Record<string, Action>>;

export const DONE: Typed = { code: 0, text: '' };

export async function command(
  life: Life,
  verb: string,
  ...words: readonly string[]
): Promise<Typed> {
  life.say(`pgswarm ${verb} ${words.join(' ')}`);
  return await life.place.type(verb, CLUSTER, ...words);
}

/** Returns the preparation of an action that consists of one command. */
export const typing =
  (verb: string, ...words: readonly string[]) =>
  ({ life }: Turn): Run => ({ begin: () => command(life, verb, ...words) });

export async function edit(life: Life, changes: Partial<Wanted>): Promise<Typed> {
  life.say(`pgswarm apply: ${JSON.stringify(changes)}`);
  life.wanted = { ...life.wanted, ...changes };
  return await life.place.apply(document(life.wanted));
}
