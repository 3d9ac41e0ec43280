/**
 * Tests a disk by overwriting and flushing one block. The I/O runs on a dedicated thread.
 * Otherwise, a hang on another volume could exhaust libuv's thread pool and make this disk appear
 * unresponsive.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';

/**
 * The source code of the probe thread. It overwrites the probe file in place, so on most file
 * systems it needs no additional disk space.
 */
const THREAD_SOURCE = `
  const fs = require('node:fs');
  const { errno } = require('node:os').constants;
  const { parentPort, workerData: path } = require('node:worker_threads');
  const block = Buffer.alloc(4096);
  let count = 0;
  parentPort.on('message', () => {
    try {
      const file = fs.openSync(path, fs.constants.O_WRONLY | fs.constants.O_CREAT, 0o600);
      try {
        // Some file systems skip a write that changes nothing.
        block.write(String(++count));
        fs.writeSync(file, block, 0, block.length, 0);
        fs.fdatasyncSync(file);
      } finally {
        fs.closeSync(file);
      }
      parentPort.postMessage(null);
    } catch (error) {
      // libuv has no names for some errors, such as ESTALE and EDQUOT.
      const code = Object.keys(errno).find((name) => errno[name] === -error.errno) ?? error.code;
      parentPort.postMessage({ code, message: error.message.replace(error.code, code) });
    }
  });`;

export interface ProbeError {
  readonly code: string;
  readonly message: string;
}

/**
 * Performs one test write. Resolves to null on success, or to the error on failure. Calls must not
 * overlap.
 */
export type WriteProbe = () => Promise<ProbeError | null>;

export function createWriteProbe(path: string): WriteProbe {
  let thread: Worker | null = null;
  return async () => {
    thread ??= new Worker(THREAD_SOURCE, { eval: true, workerData: path, execArgv: [] });
    try {
      const response = once(thread, 'message');
      thread.unref();
      thread.postMessage(null);
      const [error] = (await response) as [ProbeError | null];
      return error;
    } catch (error) {
      // The thread has exited, so the next call starts a new one.
      thread = null;
      throw error;
    }
  };
}
