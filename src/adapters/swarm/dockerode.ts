/**
 * Loads dockerode without the gRPC server and SSH client that it imports for builds and `ssh://`
 * URLs. pgswarm uses neither (`ssh.ts` runs the system's `ssh`). Loading them would account for a
 * third of the CPU time of a short CLI command, and would waste memory in the operator.
 */
import { createRequire, Module } from 'node:module';
import type Dockerode from 'dockerode';

/** Each entry names a package and one of its dependencies that pgswarm does not use. */
const UNUSED = [
  ['dockerode', '@grpc/grpc-js'],
  ['dockerode', '@grpc/proto-loader'],
  ['docker-modem', 'ssh2'],
] as const;

export const DockerClient = withoutUnused(
  // eslint-disable-next-line @typescript-eslint/no-require-imports -- must load after the stubs are installed
  () => require('dockerode') as typeof Dockerode,
);

/** Stubs the unused modules while `load` runs. Later imports get the real modules. */
function withoutUnused<T>(load: () => T): T {
  const empty = UNUSED.map(fileOf).filter((file) => file !== null && !(file in require.cache));
  for (const file of empty as string[]) {
    require.cache[file] = Object.assign(new Module(file), { loaded: true });
  }
  try {
    return load();
  } finally {
    for (const file of empty as string[]) {
      // eslint-disable-next-line @typescript-eslint/no-dynamic-delete -- require.cache is keyed by file name
      delete require.cache[file];
    }
  }
}

/**
 * Resolves the file path of an unused dependency. Returns null if the installed version of the
 * parent package does not have that dependency.
 */
function fileOf([parent, name]: (typeof UNUSED)[number]): string | null {
  try {
    const dockerode = createRequire(require.resolve('dockerode'));
    return createRequire(dockerode.resolve(parent)).resolve(name);
  } catch {
    // The error can be ignored, because stubbing the module is only an optimization.
    return null;
  }
}
