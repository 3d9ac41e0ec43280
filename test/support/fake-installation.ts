/** Runs CLI commands against a fake Docker API, whose secrets the operator appears to have mounted. */
import { Docker } from '../../src/adapters/swarm/docker';
import { InstallationClient } from '../../src/adapters/swarm/installation';
import { runCli } from '../../src/cli/main';
import { type SwarmConnection } from '../../src/cli/ports';
import { portsOf, recordingOutput } from './cli-ports';
import { type DockerService } from './docker-service';
import { type MemoryStore } from './memory-store';

export interface FakeSwarm {
  readonly docker: DockerService;
  readonly store: MemoryStore;
}

export const readSecret = (docker: DockerService, name: string): string =>
  atob(docker.made.get(name)!.Data);

export const installationOn = (docker: DockerService, isPrivate = true): InstallationClient =>
  new InstallationClient(new Docker({ address: docker.address, certificates: null }), isPrivate);

/** Returns the exit code, a colon and the output. `answer` is the reply to every prompt. */
export async function runOnSwarm(
  { docker, store }: FakeSwarm,
  words: readonly string[],
  { answer, isPrivate = true }: { readonly answer: string | null; readonly isPrivate?: boolean },
): Promise<string> {
  const output = recordingOutput(answer);
  const ports = portsOf({ store, situation: null, images: { 'pgswarm:test': [] } }, output);
  const connect = (): SwarmConnection => ({
    ...ports.connect(),
    installation: () => installationOn(docker, isPrivate),
    execute: ({ command, streams }) => {
      streams.stdout.write(readSecret(docker, command.at(-1)!.replace('/run/secrets/', '')));
      return Promise.resolve(0);
    },
  });
  return `${await runCli(words, { ...ports, connect })}: ${output.text()}`;
}
