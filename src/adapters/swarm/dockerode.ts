/**
 * dockerode without the gRPC server and the SSH client that it loads for builds and `ssh://`.
 * pgswarm uses neither (`ssh.ts` calls the machine's own `ssh`), and loading them takes a third of
 * the processor time of a short command, and memory for as long as an operator runs.
 */
import { createRequire, Module } from 'node:module';
import type Dockerode from 'dockerode';

/** By the module that asks for them. */
const UNUSED = [
  ['dockerode', '@grpc/grpc-js'],
  ['dockerode', '@grpc/proto-loader'],
  ['docker-modem', 'ssh2'],
] as const;

export const DockerClient = withoutUnused(
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- only now, with the others out of the way
  () => require('dockerode') as typeof Dockerode,
);

/** Puts an empty module in the place of each unused one while `load` runs; others get the real one. */
function withoutUnused<T>(load: () => T): T {
  const empty = UNUSED.map(fileOf).filter((file) => file !== null && !(file in require.cache));
  for (const file of empty as string[]) {
    require.cache[file] = Object.assign(new Module(file), { loaded: true });
  }
  try {
    return load();
  } finally {
    for (const file of empty as string[]) {
      // eslint-disable-next-line @typescript-eslint/no-dynamic-delete -- the cache is Node's
      delete require.cache[file];
    }
  }
}

/** null where this version of the library has no need of it. */
function fileOf([parent, name]: (typeof UNUSED)[number]): string | null {
  try {
    const dockerode = createRequire(require.resolve('dockerode'));
    return createRequire(dockerode.resolve(parent)).resolve(name);
  } catch {
    // Skipping this module is only an optimization.
    return null;
  }
}
