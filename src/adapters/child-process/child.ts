import { type EventEmitter } from 'node:events';
import { type Readable, type Writable } from 'node:stream';
import { type MessagePort } from 'node:worker_threads';

export interface ChildProcessOptions {
  readonly stdio: ('pipe' | 'ignore' | number)[];
  readonly env?: NodeJS.ProcessEnv;
  readonly detached?: boolean;
  readonly signal?: AbortSignal | undefined;
}

/**
 * A subset of Node's `ChildProcess` that emits `spawn`, `error` and `close`. Use a stream only if
 * its entry in `stdio` is `pipe`.
 */
export interface ChildProcessHandle extends EventEmitter {
  /** May be undefined until `spawn` is emitted. */
  readonly pid?: number | undefined;
  readonly stdin: Writable;
  readonly stdout: Readable;
  readonly stderr: Readable;
  readonly exitCode: number | null;
  readonly signalCode: NodeJS.Signals | null;
  kill(signal: NodeJS.Signals): void;
}

export interface SpawnRequest {
  readonly program: string;
  readonly args: readonly string[];
  readonly options: Omit<ChildProcessOptions, 'signal'>;
  readonly port: MessagePort;
}

export type OutputStreamName = 'stdout' | 'stderr';

export type ChildProcessCommand =
  | { readonly kind: 'write'; readonly chunk: Uint8Array }
  | { readonly kind: 'end' }
  | { readonly kind: 'read' | 'destroy'; readonly name: OutputStreamName };

export type ChildProcessEvent =
  | { readonly kind: 'spawn'; readonly pid: number | undefined }
  | { readonly kind: 'error'; readonly message: string; readonly code: string | undefined }
  | { readonly kind: 'written'; readonly error: Error | null }
  | { readonly kind: 'data'; readonly name: OutputStreamName; readonly chunk: Uint8Array }
  | {
      readonly kind: 'close';
      readonly code: number | null;
      readonly signal: NodeJS.Signals | null;
    };
