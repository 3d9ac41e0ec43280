/**
 * Replaces signed HTTP with requests over the simulated network, so that the production control and
 * peer clients can be used.
 */
import * as signedExchange from '../../../src/adapters/control/signed-client';
import { type HostPort } from '../../../src/adapters/control/operator-directory';
import {
  type SignedRequestOptions,
  type SignedResponse,
} from '../../../src/adapters/control/signed-client';
import { runAfterPendingIo } from '../../../src/adapters/timeout';
import { type Channel, type Network } from '../kernel/network';
import { type SimProcess } from '../kernel/process';
import { type Scheduler } from '../kernel/scheduler';

/** A process that accepts requests. */
export interface Listener {
  readonly process: SimProcess;
  readonly channel: Channel;
  readonly answer: (question: SignedRequestOptions, gone: AbortSignal) => Promise<SignedResponse>;
}

export class Exchange {
  readonly #scheduler: Scheduler;
  readonly #network: Network;
  /** The listeners, keyed by `host:port`. */
  readonly #listeners = new Map<string, Listener>();
  /** Maps an address to its machine, even if no process is listening. */
  readonly #hostOf: (address: string) => string;
  readonly #isUp: (host: string) => boolean;

  constructor(options: {
    readonly scheduler: Scheduler;
    readonly network: Network;
    readonly hostOf: (address: string) => string;
    readonly isUp: (host: string) => boolean;
  }) {
    this.#scheduler = options.scheduler;
    this.#network = options.network;
    this.#hostOf = options.hostOf;
    this.#isUp = options.isUp;
  }

  listen({ host, port }: HostPort, listener: Listener): void {
    this.#listeners.set(`${host}:${port}`, listener);
  }

  async request({ host, port }: HostPort, question: SignedRequestOptions): Promise<SignedResponse> {
    const caller = this.#scheduler.current;
    if (caller === null) throw new Error('requests must be sent from a simulated process');
    const gone = new AbortController();
    const hangUp = (): void => {
      if (this.#isUp(caller.host)) {
        // The listener notices the disconnect in its own process.
        const listener = this.#listeners.get(`${host}:${port}`)?.process;
        this.#send('control', caller.host, this.#hostOf(host), () => {
          listener?.after(0, () => gone.abort());
        });
      }
    };
    const forget = caller.onEnd(hangUp);
    return await new Promise((resolve, reject) => {
      const late = (): void => end(new Error('request timed out'));
      const timer = setTimeout(() => runAfterPendingIo(late), question.timeoutMs);
      const end = (outcome: SignedResponse | Error): void => {
        forget();
        clearTimeout(timer);
        question.signal?.removeEventListener('abort', onAbort);
        if (!(outcome instanceof Error)) resolve(outcome);
        else {
          hangUp();
          reject(outcome);
        }
      };
      const onAbort = (): void => end(new Error('request aborted'));
      if (question.signal?.aborted === true) {
        onAbort();
        return;
      }
      question.signal?.addEventListener('abort', onAbort, { once: true });
      this.#deliver(caller, `${host}:${port}`, { question, gone: gone.signal, end });
    });
  }

  #deliver(
    caller: SimProcess,
    address: string,
    {
      question,
      gone,
      end,
    }: {
      readonly question: SignedRequestOptions;
      readonly gone: AbortSignal;
      readonly end: (outcome: SignedResponse | Error) => void;
    },
  ): void {
    const target = this.#hostOf(address.split(':')[0] ?? '');
    const channel = this.#listeners.get(address)?.channel ?? 'control';
    this.#send(channel, caller.host, target, () => {
      const answer = (outcome: SignedResponse | Error): void =>
        this.#send(channel, target, caller.host, () => caller.after(0, () => end(outcome)));
      const listener = this.#listeners.get(address);
      if (!this.#isUp(target)) return;
      if (listener?.process.isAlive !== true) {
        answer(new Error('connection refused'));
        return;
      }
      listener.process.after(0, () => {
        listener.answer(question, gone).then(answer, (error: unknown) => answer(error as Error));
      });
    });
  }

  #send(channel: Channel, from: string, to: string, deliver: () => void): void {
    this.#network.send(channel, from, to, deliver);
  }
}

/** The exchange of the active simulation. */
let present: Exchange | null = null;

export function enterExchange(exchange: Exchange): void {
  present = exchange;
}

class SimSignedExchange {
  async request(endpoint: HostPort, question: SignedRequestOptions): Promise<SignedResponse> {
    if (present === null) throw new Error('no simulation is active');
    return await present.request(endpoint, question);
  }

  close(): void {
    // Simulated connections hold no resources.
  }
}

/** Makes all clients created afterward use the simulated network. */
export function installExchange(): void {
  Object.assign(signedExchange, { SignedHttpClient: SimSignedExchange } satisfies Partial<
    Record<keyof typeof signedExchange, unknown>
  >);
}
