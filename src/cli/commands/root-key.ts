/**
 * `pgswarm root-key`: rotates the root key, from which all keys and passwords are derived. The
 * previous key stays valid until the user has given all clients their new passwords and runs
 * `--finish`.
 */
import { messageOf, OperatingError } from '../../core/errors';
import { NEXT_ROOT_KEY_SECRET } from '../../core/names';
import {
  nextRootKeyIn,
  rootKeyIn,
  withNextRootKey,
  withOnlyRootKey,
  type ServiceSpec,
} from '../../core/installation/service-spec';
import { allPreviousPasswordsRevoked } from '../../core/transitions/credentials';
import { keyObstacle } from '../../core/servers/key-rotation';
import { clusterNames, loadCluster } from '../cluster';
import { DONE, refusal, type ExitCode } from '../exit';
import { waitForOperators } from '../operator/wait';
import { type CliPorts } from '../ports';
import { fileWish } from '../record';
import { createProgress } from '../text/progress';

export interface RootKeyOptions {
  readonly rotate?: boolean;
  readonly finish?: boolean;
  readonly wait: number;
}

const LOOK_EVERY_MS = 1000;
const FINISH = 'pgswarm root-key --finish';

export async function run(
  ports: CliPorts,
  { rotate = false, finish = false, wait }: RootKeyOptions,
): Promise<ExitCode> {
  if (rotate) await begin(ports, wait);
  else if (finish) await end(ports, wait);
  else ports.output.print(await stateText(ports));
  return DONE;
}

async function stateText(ports: CliPorts): Promise<string> {
  const { spec } = await installed(ports);
  if (nextRootKeyIn(spec) === undefined) {
    return rootKeyIn(spec)?.SecretName === NEXT_ROOT_KEY_SECRET
      ? 'The root key was changed, and the operators are about to restart once more.'
      : 'There is one root key. Change it: pgswarm root-key --rotate';
  }
  const late = await lateClusters(ports);
  return late.length === 0
    ? `Two root keys are good, and every cluster uses the new one. When every client has its new password: ${FINISH}`
    : `Two root keys are good. Not every cluster uses the new one yet:\n${late.map(textOf).join('\n')}`;
}

async function begin(ports: CliPorts, seconds: number): Promise<void> {
  const { output } = ports;
  const { spec } = await installed(ports);
  if (nextRootKeyIn(spec) === undefined) {
    const id = await ports.connect().operator.nextRootKey();
    output.note('The operators get a second root key, one manager after the other.');
    await changeOperators(ports, seconds, (before) => withNextRootKey(before, id));
  }
  output.note('Every server gets new keys and passwords, one after the other, the primary last.');
  await untilUsed(ports, seconds);
  output.print(
    `Every cluster uses the new root key, and every login that pgswarm has made has a new password. Give it to the clients: pgswarm connect. The passwords, certificates and keys from before work until: ${FINISH}`,
  );
}

async function end(ports: CliPorts, seconds: number): Promise<void> {
  const { output } = ports;
  const { spec } = await installed(ports);
  const next = nextRootKeyIn(spec);
  if (next === undefined) {
    const sentence = 'The root key is not being changed. First: pgswarm root-key --rotate';
    throw refusal('NothingToFinish', sentence);
  }
  const [late] = await lateClusters(ports);
  if (late !== undefined) {
    const sentence = `Not every cluster uses the new root key yet. ${textOf(late)}`;
    throw refusal('KeyNotUsed', sentence);
  }
  for (const cluster of await clusterNames(ports.connect().store)) {
    await endFormerLogins(ports, cluster);
  }
  output.note('The operators forget the root key from before, one manager after the other.');
  const only = { id: next.SecretID, name: next.SecretName };
  await changeOperators(ports, seconds, (before) => withOnlyRootKey(before, only));
  output.print(
    'Only the new root key is good. The servers forget the keys from before, one after the other, the primary last: pgswarm status',
  );
}

async function installed(ports: CliPorts): Promise<{ readonly spec: ServiceSpec }> {
  const service = await ports.connect().installation().service();
  if (service !== null) return service;
  throw refusal('NotInstalled', 'pgswarm is not installed in this Swarm. First: pgswarm install');
}

const ATTEMPTS_MAX = 5;

async function changeOperators(
  ports: CliPorts,
  seconds: number,
  change: (spec: ServiceSpec) => ServiceSpec,
): Promise<void> {
  const installation = ports.connect().installation();
  const known = new Set((await installation.tasks()).map(({ id }) => id));
  let image = '';
  for (let attempt = 1; image === ''; attempt += 1) {
    const service = await installation.service();
    if (service === null) throw refusal('NotInstalled', 'Somebody has removed the operators.');
    try {
      await installation.update(service, change(service.spec), null);
      image = service.spec.TaskTemplate.ContainerSpec.Image;
    } catch (error) {
      const isStale = error instanceof OperatingError && error.kind === 'stale';
      if (!isStale || attempt === ATTEMPTS_MAX) throw error;
    }
  }
  await waitForOperators(ports, { seconds, known, isFirst: false, image });
}

interface Late {
  readonly cluster: string;
  readonly because: string;
}

const textOf = ({ cluster, because }: Late): string => `${cluster}: ${because}`;

/** Clusters that do not use the next root key yet, and why. */
async function lateClusters(ports: CliPorts): Promise<readonly Late[]> {
  const late: Late[] = [];
  for (const cluster of await clusterNames(ports.connect().store)) {
    const because = await lateness(ports, cluster);
    if (because !== null) late.push({ cluster, because });
  }
  return late;
}

async function lateness(ports: CliPorts, cluster: string): Promise<string | null> {
  const { view, silence } = await loadCluster(ports, cluster);
  if (silence !== null) return silence;
  const { fingerprints } = view.situation;
  if (fingerprints?.next === undefined) return 'its operator has only one root key yet';
  if (view.state.key === fingerprints.next) return null;
  return keyObstacle(view) ?? 'it is about to use it';
}

async function untilUsed(ports: CliPorts, seconds: number): Promise<void> {
  const show = createProgress(ports);
  const sinceMs = ports.clock.monotonicMs();
  for (;;) {
    const late = await lateClusters(ports).catch((error: unknown) => [
      { cluster: 'the operators', because: messageOf(error) },
    ]);
    const [first] = late;
    if (first === undefined) return;
    show(textOf(first));
    if (ports.clock.monotonicMs() - sinceMs > seconds * 1000) {
      const sentence = `Not every cluster uses the new root key after ${seconds} s. ${textOf(first)}. The operators go on; see: pgswarm root-key`;
      throw refusal('NotReachedInTime', sentence);
    }
    if (!(await ports.clock.pause(LOOK_EVERY_MS))) {
      throw refusal('Interrupted', 'No longer waiting; the operators go on. See: pgswarm root-key');
    }
  }
}

/** Revokes the previous passwords, which are derived from the root key being retired. */
async function endFormerLogins(ports: CliPorts, cluster: string): Promise<void> {
  await fileWish(ports, cluster, {
    verb: 'root-key',
    message: `${ports.user} wants only the new root key`,
    grant: allPreviousPasswordsRevoked,
  });
}
