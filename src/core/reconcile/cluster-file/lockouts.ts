/** Names the current clients that could not log in again under a new spec. */
import { mergeClientGroups, type ClientGroup } from '../../swarm/endpoint/clients';
import { formatCount } from '../../base/plural';
import { quoteForMessage } from '../../model/spec/findings';
import { type Spec } from '../../model/spec/spec';
import { judgeLogin } from '../../databases/access/hba-admission';

const MAX_LISTED_GROUPS = 20;

/** Returns the rules that decide about clients. */
export const listClientRules = ({ postgres, tls }: Spec): readonly string[] => [
  ...(tls.mode === 'required' ? ['hostnossl all all all reject'] : []),
  ...postgres.hba,
];

export function describeLockouts(spec: Spec, clients: readonly ClientGroup[]): readonly string[] {
  const rules = listClientRules(spec);
  const lines = mergeClientGroups(clients)
    .toSorted((a, b) => b.count - a.count)
    .flatMap((group) => {
      const verdict = judgeLogin(rules, group);
      if (verdict === 'admitted') return [];
      const cause =
        !group.isEncrypted && spec.tls.mode === 'required' ? 'tls.mode' : 'postgres.hba';
      return `${cause} ${verdict === 'rejected' ? 'will' : 'may'} lock out ${describeGroup(group)}`;
    });
  const more = lines.length - MAX_LISTED_GROUPS;
  if (more <= 0) return lines;
  const rest = `${formatCount(more, 'further group')} of sessions may be locked out`;
  return [...lines.slice(0, MAX_LISTED_GROUPS), rest];
}

/** `pgswarm psql` connects from the operators' network, which users do not think of as a client. */
export function describePsqlLockout(before: Spec, after: Spec, subnet: string): string | null {
  const isRejected = (spec: Spec): boolean => {
    const { owner: role, database } = spec.postgres;
    const login = { role, database, address: subnet, isEncrypted: true };
    return judgeLogin(listClientRules(spec), login) === 'rejected';
  };
  return isRejected(after) && !isRejected(before)
    ? `postgres.hba will lock out pgswarm psql, unless you add --superuser, because it connects from ${subnet}`
    : null;
}

const describeGroup = (group: ClientGroup): string =>
  `${formatCount(group.count, 'session')} of role ${quoteForMessage(group.role)} in database ${quoteForMessage(group.database)} ` +
  `from ${group.address ?? 'an unknown address'} (${group.isThroughEndpoint ? 'through an endpoint' : 'direct'}, ${group.isEncrypted ? 'with' : 'without'} TLS)`;
