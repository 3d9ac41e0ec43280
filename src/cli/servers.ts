/** Validation helpers for commands that take a server name. */
import { findClosestMatch } from '../core/base/suggestions';
import { type ServerSpec, type Spec } from '../core/model/spec/spec';
import { type ClusterState } from '../core/model/state';
import { formatCount } from '../core/base/plural';
import { createCommandError } from './exit';

/**
 * Returns the server with the given name. If there is none, throws an error that lists the
 * cluster's servers.
 */
export function requireServer({ cluster, servers }: Spec, name: string): ServerSpec {
  const server = servers.find((each) => each.name === name);
  if (server !== undefined) return server;
  const names = servers.map((each) => each.name);
  const suggestion = findClosestMatch(name, names);
  const question = suggestion === null ? '' : ` Did you mean ${suggestion}?`;
  const sentence = `Cluster ${cluster} has no server named ${name}.${question} Available servers: ${names.join(', ')}.`;
  throw createCommandError('UnknownServer', sentence);
}

export function assertNotFenced({ cluster, fenced }: ClusterState, server: string): void {
  if (!fenced.includes(server)) return;
  const sentence = `${server} is fenced. Unfence it first: pgswarm unfence ${cluster} ${server}`;
  throw createCommandError('Fenced', sentence);
}

/** Explains why commits would block without this standby, or returns null if they would not. */
export function explainBlockedCommits(
  state: ClusterState,
  { replication: { synchronous }, servers }: Spec,
  server: string,
): string | null {
  if (synchronous?.durability !== 'required') return null;
  const remainingStandbys = servers.filter(
    ({ name }) => name !== state.primary && name !== server && !state.fenced.includes(name),
  );
  return remainingStandbys.length >= synchronous.number
    ? null
    : `Synchronous replication requires ${formatCount(synchronous.number, 'standby')}, but ${remainingStandbys.length} would remain without ${server}. All writes will block`;
}
