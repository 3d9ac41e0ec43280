/** Checks that each `upstream` chain reaches the primary through standbys that can forward WAL. */
import { getUpstreamChain } from '../../availability/replication/tree';
import { declaresDelayedStandby } from './delayed-checks';
import { readSynchronous, type SpecDraft } from '../../model/spec/draft';
import {
  createFieldError,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../../model/spec/findings';
import { findClosestMatch } from '../../base/suggestions';
import { pluralize } from '../../base/plural';

/** The server fields needed for upstream validation. */
interface NamedServer {
  readonly at: string;
  readonly name: string;
  readonly upstream?: string;
  readonly isDelayed: boolean;
  readonly usesWalShipping: boolean;
}

export function checkUpstreams(spec: SpecDraft): ValidationFinding[] {
  const servers = namedServers(spec);
  // Skip the checks if any server has an invalid name, because that server might be the intended
  // upstream.
  if (servers.length < (spec.servers?.length ?? 0)) return [];
  const findings = servers.flatMap((server) => checkUpstream(server, servers));
  const all = [...findings, ...checkLoops(servers)];
  return all.length > 0 ? all : checkDirect(spec, servers);
}

const namedServers = ({ servers }: SpecDraft): readonly NamedServer[] =>
  (servers ?? []).flatMap((server, index) => {
    if (server?.name === undefined) return [];
    const { name, upstream, replication } = server;
    const usesWalShipping = replication === 'archive';
    const at = `spec.servers[${index}].upstream`;
    const named = { at, name, isDelayed: declaresDelayedStandby(server), usesWalShipping };
    return [upstream === undefined ? named : { ...named, upstream }];
  });

function checkUpstream(server: NamedServer, servers: readonly NamedServer[]): ValidationFinding[] {
  const { at, name, upstream, usesWalShipping } = server;
  if (upstream === undefined) return [];
  if (usesWalShipping) {
    const message = `${name} cannot have an upstream, because it receives WAL only from the archives (\`replication: archive\`)`;
    return [createFieldError(at, message, 'remove either `upstream` or `replication: archive`')];
  }
  const others = servers.flatMap((other) => (other.name === name ? [] : [other.name])).sort();
  if (upstream === name) {
    const hint = `specify a different server, or remove this field so that ${name} streams from the primary`;
    return [createFieldError(at, `${name} cannot be its own upstream`, hint)];
  }
  const upstreamServer = servers.find((other) => other.name === upstream);
  if (upstreamServer === undefined) {
    const suggestion = findClosestMatch(upstream, others);
    const hint =
      suggestion === null
        ? `specify a declared server: ${others.join(', ')}`
        : `did you mean \`${suggestion}\`?`;
    return [createFieldError(at, `unknown server ${quoteForMessage(upstream)}`, hint)];
  }
  if (!upstreamServer.isDelayed) return [];
  const message = `${upstream} is a delayed standby and cannot be an upstream`;
  const hint = `specify a streaming standby without \`applyDelay\`, or remove this field so that ${name} streams from the primary`;
  return [createFieldError(at, message, hint)];
}

/**
 * Detects cycles in the upstream settings. Each cycle is reported only once, for its first server.
 */
function checkLoops(servers: readonly NamedServer[]): ValidationFinding[] {
  const known = new Set<string>();
  return servers.flatMap(({ at, name }) => {
    const line = getUpstreamChain(name, { primary: '', servers });
    const last = servers.find((each) => each.name === line.at(-1));
    if (known.has(name) || line.length === 0 || last?.upstream !== name) return [];
    for (const each of [name, ...line]) known.add(each);
    const message = `the upstream settings form a cycle: ${[name, ...line, name].join(' → ')}`;
    return [
      createFieldError(
        at,
        message,
        'remove `upstream` from one of these servers so that it streams from the primary',
      ),
    ];
  });
}

/**
 * Warns if too few failover candidates stream directly from the primary. Cascading standbys cannot
 * acknowledge the primary's commits.
 */
function checkDirect(spec: SpecDraft, servers: readonly NamedServer[]): ValidationFinding[] {
  const { primary, replication, failover } = spec;
  if (primary === undefined) return [];
  const standbys = servers.filter(({ name, isDelayed }) => name !== primary && !isDelayed);
  const direct = standbys.filter(
    ({ name }) => getUpstreamChain(name, { primary, servers }).length === 0,
  );
  const candidates = direct.filter(({ name }) => failover?.priorities?.[name] !== 0);
  const number = readSynchronous(replication?.synchronous)?.number ?? 1;
  if (direct.length === standbys.length || candidates.length >= number) return [];
  const needed = pluralize(number, 'one failover candidate', `${number} failover candidates`);
  const who = candidates.map(({ name }) => name).join(' and ') || 'none';
  const message = `\`upstream\` is ignored on all servers, because at least ${needed} must stream directly from ${primary} (candidates configured to stream directly: ${who})`;
  const hint = `remove \`upstream\` from failover candidates until this minimum is met${number > 1 ? ', or lower `replication.synchronous.number`' : ''}`;
  return [createFieldWarning('spec.servers', message, hint)];
}
