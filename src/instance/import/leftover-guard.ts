/**
 * Keeps clients away from data that still follows an import's source although the import is over. A
 * standby that missed the cutover has such data, and a user can force its promotion.
 */
import { SessionFactory } from '../../adapters/postgres/import/session';
import { closeForImport } from '../../core/migration/import/settings';
import { type ServerEnvironment } from '../../core/databases/settings';
import { type Assignment, type InstanceSettings } from '../../core/model/protocol';
import { type AssignmentUpdate } from '../instance-component';
import { hasSubscriptions, removeSubscriptions } from './following';
import { readImportManifest } from '../../adapters/stored/import-manifest';

export class LeftoverImportGuard {
  readonly #directory: string;
  readonly #machine: ServerEnvironment;
  /** The settings that only this guard has closed, as opposed to the operator. */
  readonly #restricted = new WeakSet<InstanceSettings>();
  /** Null until the data has been checked. */
  #hasLeftover: boolean | null = null;
  /** Null unless this is a standby that accepts connections, or an open primary without an order. */
  #duty: { readonly kind: 'check' | 'remove'; isDue: boolean } | null = null;

  constructor(directory: string, machine: ServerEnvironment) {
    this.#directory = directory;
    this.#machine = machine;
  }

  get isDue(): boolean {
    return this.#duty?.isDue === true;
  }

  restrict(assignment: Assignment): Assignment {
    // An order removes the leftovers itself, and the last check does not show that.
    if (assignment.import != null) this.#hasLeftover = null;
    if (this.#hasLeftover !== true || assignment.settings.isClosed === true) return assignment;
    const settings = closeForImport(assignment.settings);
    this.#restricted.add(settings);
    return { ...assignment, settings };
  }

  /** Returns whether `run` should be called without delay. */
  follow({ assignment, postgres }: AssignmentUpdate): boolean {
    const { task, settings } = assignment;
    const isRestricted = this.#restricted.has(settings);
    const isOver = assignment.import == null && (settings.isClosed !== true || isRestricted);
    const isPrimary = task.kind === 'primary' && postgres.state === 'primary';
    const isStandby = postgres.state === 'standby' && postgres.isWarm !== true;
    if (!isStandby && !(isPrimary && isOver)) {
      this.#duty = null;
      return false;
    }
    const kind = isStandby ? 'check' : 'remove';
    // Clients are waiting for a restricted standby to replay the cutover.
    if (this.#duty?.kind === kind) return isStandby && isRestricted;
    this.#duty = { kind, isDue: !isStandby || this.#hasLeftover !== false };
    return this.#duty.isDue;
  }

  async run(signal: AbortSignal): Promise<void> {
    const duty = this.#duty;
    if (duty?.isDue !== true) return;
    const { followed } = await readImportManifest(this.#directory);
    this.#hasLeftover = await SessionFactory.use(signal, async (sessions) => {
      if (followed === null) return false;
      const context = { sessions, machine: this.#machine, followed };
      if (duty.kind === 'check') return await hasSubscriptions(context);
      // A standby that missed the end of an import can still be promoted, and then receives no order.
      await removeSubscriptions(context);
      return false;
    });
    duty.isDue = this.#hasLeftover;
  }
}
