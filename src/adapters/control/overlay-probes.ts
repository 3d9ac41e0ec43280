/** Sends and receives the operators' signed UDP probes on the control network. */
import { createSocket, type Socket } from 'node:dgram';
import { connect } from 'node:net';
import { type Probe } from '../../core/availability/overlay/links';
import { type Log } from '../log';
import { createClearableTimeoutSignal } from '../timeout';
import { signatureMatches, signRequest, toKeyList, type SigningKeys } from './signing';

/** The IPv4 and UDP headers. */
const HEADER_BYTES = 28;
const CONNECT_TIMEOUT_MS = 700;

export interface ProbeSocketOptions {
  /** This operator's address. All operators use the same port. */
  readonly host: string;
  readonly port: number;
  /** The MTU of the interface that has the address. */
  readonly mtu: number;
  readonly keys: () => SigningKeys | null;
  readonly onProbe: (address: string, probe: Probe) => void;
  readonly log: Log;
}

const sign = (key: Buffer, sender: string, body: string): string =>
  signRequest(key, { method: 'PROBE', path: sender, nonce: '', body });

export class ProbeSocket {
  readonly #options: ProbeSocketOptions;
  readonly #socket: Socket = createSocket('udp4');
  #lastError: string | null = null;

  constructor(options: ProbeSocketOptions) {
    this.#options = options;
    this.#socket.on('error', (error) => this.#report(error));
    this.#socket.on('message', (data, { address }) => this.#receive(address, data.toString()));
    this.#socket.bind(options.port, options.host);
  }

  send(address: string, probe: Probe): void {
    const { host, port, mtu, keys } = this.#options;
    // During a rotation, the oldest key is the one that all operators have.
    const key = toKeyList(keys()).at(-1);
    if (key === undefined) return;
    const body = JSON.stringify(probe);
    const text = `${sign(key, host, body)}\n${body}\n`;
    const data = probe.isFullSize ? text.padEnd(mtu - HEADER_BYTES) : text;
    this.#socket.send(data, port, address, (error) => {
      if (error !== null) this.#report(error);
    });
  }

  /** A refused connection also counts, because the refusal has crossed the network. */
  isReachable(host: string): Promise<boolean> {
    const { signal, clear } = createClearableTimeoutSignal(CONNECT_TIMEOUT_MS, []);
    const socket = connect({ host, port: this.#options.port, signal });
    return new Promise<boolean>((resolve) => {
      socket.once('connect', () => resolve(true));
      socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'ECONNREFUSED'));
    }).finally(() => {
      clear();
      socket.destroy();
    });
  }

  close(): void {
    this.#socket.close();
  }

  #receive(address: string, text: string): void {
    const [signature, body = ''] = text.split('\n');
    const isSigned = toKeyList(this.#options.keys()).some((key) =>
      signatureMatches(sign(key, address, body), signature),
    );
    if (isSigned) this.#options.onProbe(address, JSON.parse(body) as Probe);
  }

  #report({ message }: Error): void {
    if (message !== this.#lastError) this.#options.log.warn('An overlay probe failed', { message });
    this.#lastError = message;
  }
}
