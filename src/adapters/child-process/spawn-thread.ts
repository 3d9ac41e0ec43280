/**
 * The worker thread that spawns child processes and relays their streams. `spawn.ts` explains why a
 * separate thread is needed.
 */
import { spawn } from 'node:child_process';
import { parentPort } from 'node:worker_threads';
import { type ChildProcessCommand, type ChildProcessEvent, type SpawnRequest } from './child';

function start({ program, args, options, port }: SpawnRequest): void {
  const send = (event: ChildProcessEvent): void => port.postMessage(event);
  const fail = ({ message, code }: NodeJS.ErrnoException): void =>
    send({ kind: 'error', message, code });
  try {
    const child = spawn(program, args, options);
    child.on('error', fail);
    child.on('spawn', () => send({ kind: 'spawn', pid: child.pid }));
    child.on('close', (code, signal) => send({ kind: 'close', code, signal }));
    // Ignore this event, because the same error is passed to the `write` callback.
    child.stdin?.on('error', () => undefined);
    for (const name of ['stdout', 'stderr'] as const) {
      child[name]?.on('data', (chunk: Buffer) => {
        // Pause the stream until the main thread asks for more data, but only while the child is
        // running. Once the child has exited, its remaining output must be drained, or `close`
        // would never be emitted.
        if (child.exitCode === null && child.signalCode === null) child[name]?.pause();
        send({ kind: 'data', name, chunk });
      });
    }
    port.on('message', (command: ChildProcessCommand) => {
      if (command.kind === 'read') child[command.name]?.resume();
      if (command.kind === 'destroy') child[command.name]?.destroy();
      if (command.kind === 'end') child.stdin?.end();
      if (command.kind === 'write') {
        child.stdin?.write(command.chunk, (error = null) => send({ kind: 'written', error }));
      }
    });
  } catch (error) {
    fail(error as NodeJS.ErrnoException);
    send({ kind: 'close', code: -1, signal: null });
  }
}

parentPort?.on('message', start);
