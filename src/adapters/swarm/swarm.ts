/** Implements the operator's `Swarm` interface using the Docker adapters. */
import { type Clock, type Swarm } from '../../core/model/ports';
import { type RegistryAuthLookup } from '../registry-secrets';
import { applySwarmStep, type SecretValueProvider } from './apply';
import { type Docker } from './docker';
import { watchSwarmEvents } from './events';
import { observeAllClusters, observeSwarm } from './observe';
import { BatchedSwarmObserver } from './batched-observer';

export function createSwarmAdapter(
  docker: Docker,
  clock: Clock,
  valueOf: SecretValueProvider,
  authFor: RegistryAuthLookup = () => null,
): Swarm {
  const nowMs = (): number => clock.monotonicMs();
  const observer = new BatchedSwarmObserver({
    one: (cluster) => observeSwarm(docker, cluster, nowMs),
    all: () => observeAllClusters(docker, nowMs),
    nowMs,
  });
  return {
    observe: (cluster, sinceMs) => observer.observe(cluster, sinceMs),
    apply: (step) => applySwarmStep(docker, step, valueOf, authFor),
    watch: (changed) => watchSwarmEvents(docker, changed),
  };
}
