/** Assembles the operator's `Swarm` port from the Docker adapters. */
import { type Clock, type Swarm } from '../../core/ports';
import { type RegistryAuth } from '../registry-secrets';
import { applyStep, type SecretValue } from './apply';
import { type Docker } from './docker';
import { watchEvents } from './events';
import { hasEnded, observeAll, observeSwarm } from './observe';
import { SharedLook } from './shared-look';

export function createSwarm(
  docker: Docker,
  clock: Clock,
  valueOf: SecretValue,
  authFor: RegistryAuth = () => null,
): Swarm {
  const nowMs = (): number => clock.monotonicMs();
  const look = new SharedLook({
    one: (cluster) => observeSwarm(docker, cluster, nowMs),
    all: () => observeAll(docker, nowMs),
    nowMs,
  });
  return {
    observe: (cluster, sinceMs) => look.observe(cluster, sinceMs),
    hasEnded: (taskId) => hasEnded(docker, taskId),
    apply: (step) => applyStep(docker, step, valueOf, authFor),
    watch: (changed) => watchEvents(docker, changed),
  };
}
