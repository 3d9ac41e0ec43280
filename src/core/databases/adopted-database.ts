/**
 * A file that imports a server need not name `postgres.database` and `postgres.owner`. If the imported
 * data has exactly one database, that database and its owner take the place of the defaults.
 */
import { DEFAULTS } from '../model/spec/generated';
import { type Spec } from '../model/spec/spec';
import { type ClusterState } from '../model/state';

export const hasDefaultDatabase = ({ postgres: { database, owner } }: Spec): boolean =>
  database === DEFAULTS.postgres.database && owner === DEFAULTS.postgres.owner;

export function withAdoptedDatabase(
  spec: Spec,
  { adoptedDatabase: adopted }: Pick<ClusterState, 'adoptedDatabase'>,
): Spec {
  if (adopted === null || !hasDefaultDatabase(spec)) return spec;
  const { postgres, roles, databases, publications, subscriptions } = spec;
  const inDatabase = <Item extends { readonly database: string }>(item: Item): Item =>
    item.database === postgres.database ? { ...item, database: adopted.database } : item;
  // A role that the file lists has its own password, so it cannot also be the initial owner.
  const isListed = roles?.some(({ name }) => name === adopted.owner) === true;
  return {
    ...spec,
    postgres: { ...postgres, ...adopted, ...(isListed && { owner: postgres.owner }) },
    ...(databases && {
      databases: databases.map((each) =>
        each.owner === postgres.owner ? { ...each, owner: adopted.owner } : each,
      ),
    }),
    ...(publications && { publications: publications.map(inDatabase) }),
    ...(subscriptions && { subscriptions: subscriptions.map(inDatabase) }),
  };
}
