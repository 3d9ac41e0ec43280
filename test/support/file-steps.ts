/**
 * Records file system operations, and can simulate a crash at any operation by never completing it.
 */
import { promises as files } from 'node:fs';
import sinon from 'sinon';
import { KeyedQueue } from '../../src/adapters/keyed-queue';

export interface Ending {
  /** Steps are numbered from 1. */
  readonly step: number;
  readonly moment: 'before' | 'after';
}

export interface Step {
  readonly name: string;
  readonly path: string;
}

type Call = (...given: readonly unknown[]) => Promise<unknown>;
type Calls = Record<string, Call>;

const NAMES = ['open', 'mkdir', 'rename', 'rm', 'rmdir', 'readdir', 'stat'];
const HANDLE_NAMES = ['read', 'write', 'sync', 'close'];

export class FileSteps {
  readonly steps: Step[] = [];
  /** Resolves when the simulated crash occurs. */
  readonly reached: Promise<void>;
  readonly #ending: Ending | null;
  readonly #originals = new Map<string, Call>();
  /** Closes the open files, as the kernel would for a killed process. */
  readonly #closing: Call[] = [];
  readonly #sandbox = sinon.createSandbox();
  #reach: () => void = () => undefined;

  constructor(ending: Ending | null = null) {
    this.#ending = ending;
    this.reached = new Promise((resolve) => (this.#reach = resolve));
    // The queues of a killed process end with it, so the operation that never completes must hold none.
    if (ending !== null) {
      this.#sandbox.stub(KeyedQueue.prototype, 'run').callsFake((_, work) => work());
    }
    for (const name of NAMES) {
      const original = CALLS[name]!;
      this.#originals.set(name, original);
      CALLS[name] = async (...given) => {
        const path = String(given[0]);
        const call: Call = async (...same) => {
          const result = await original(...same);
          if (name === 'open') this.#watchHandle(result as Calls, path);
          return result;
        };
        return await this.#take({ name, path }, call, given);
      };
    }
  }

  get names(): readonly string[] {
    return this.steps.map(({ name }) => name);
  }

  async restore(): Promise<void> {
    this.#sandbox.restore();
    for (const [name, original] of this.#originals) CALLS[name] = original;
    for (const close of this.#closing) await close().catch(() => undefined);
  }

  #watchHandle(handle: Calls, path: string): void {
    for (const name of HANDLE_NAMES) {
      const original = handle[name]!.bind(handle);
      if (name === 'close') this.#closing.push(original);
      handle[name] = async (...given) => await this.#take({ name, path }, original, given);
    }
  }

  async #take(step: Step, call: Call, given: readonly unknown[]): Promise<unknown> {
    this.steps.push(step);
    const isLast = this.steps.length >= (this.#ending?.step ?? Infinity);
    if (isLast && this.#ending?.moment === 'before') return await this.#end();
    const result = await call(...given);
    return isLast ? await this.#end() : result;
  }

  async #end(): Promise<never> {
    this.#reach();
    return await new Promise<never>(() => undefined);
  }
}

const CALLS = files as unknown as Calls;
