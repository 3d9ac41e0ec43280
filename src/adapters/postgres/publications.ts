/**
 * Reconciles the publications on the primary with the spec. A publication is dropped only if
 * pgswarm created it.
 */
import { errorMessage } from '../../core/base/errors';
import {
  parseManagedPublications,
  planPublicationChange,
  MANAGED_PUBLICATIONS_SETTING,
  type ObservedPublication,
} from '../../core/databases/publications';
import { type PublicationSpec } from '../../core/model/spec/spec';
import { queryRows, StatementRunner } from './statement-runner';
import { withLocalConnection, type LocalPostgresAddress } from './local-connection';

/** Lists the publications that pgswarm created in each database. */
const MANAGED_PUBLICATIONS_SQL = `
select datname as database, substr(each, ${MANAGED_PUBLICATIONS_SETTING.length + 2}) as note
  from pg_db_role_setting join pg_database d on d.oid = setdatabase, unnest(setconfig) as each
 where setrole = 0 and starts_with(each, '${MANAGED_PUBLICATIONS_SETTING}=')`;

const PUBLICATIONS = `
select pubname as name, puballtables as "hasAllTables",
  (select coalesce(json_agg(json_build_object(
       'schema', nspname, 'table', relname, 'isInherited', exists (
         select from pg_inherits join pg_publication_rel parent on parent.prrelid = inhparent
          where inhrelid = r.prrelid and parent.prpubid = p.oid))), '[]')
     from pg_publication_rel r join pg_class c on c.oid = prrelid
     join pg_namespace n on n.oid = relnamespace where prpubid = p.oid) as tables,
  (select coalesce(json_agg(nspname), '[]')
     from pg_publication_namespace join pg_namespace n on n.oid = pnnspid
    where pnpubid = p.oid) as schemas,
  array_to_json(array_remove(array[
    case when pubinsert then 'insert' end, case when pubupdate then 'update' end,
    case when pubdelete then 'delete' end, case when pubtruncate then 'truncate' end], null)) as publish
  from pg_publication p`;

/**
 * Lists the tables on which UPDATE or DELETE would fail because they belong to a publication in $1
 * but have no replica identity. Each partition needs its own replica identity.
 */
const WITHOUT_IDENTITY = `
with published as (
  select t.relid from pg_publication, pg_get_publication_tables(pubname::text) t
   where pubname::text in (select json_array_elements_text($1::json)) and (pubupdate or pubdelete))
select format('%I.%I.%I', current_database(), nspname, relname) as name
  from pg_class c join pg_namespace n on n.oid = relnamespace
 where c.oid in (select relid from published
                 union select part.relid::oid from (
                   select relid from published join pg_class on oid = relid where relkind = 'p'
                   offset 0) p, pg_partition_tree(p.relid) part)
   and relkind = 'r' and relreplident <> 'f'
   and not exists (
     select from pg_index where indrelid = c.oid and indisvalid and indimmediate
        and (relreplident = 'd' and indisprimary or relreplident = 'i' and indisreplident))
 order by 1`;

export interface EnsurePublicationsResult {
  /** Published tables that need a replica identity and have none. */
  readonly withoutIdentity: readonly string[];
  readonly problems: readonly string[];
  /** The statements that were applied. */
  readonly done: readonly string[];
}

export async function ensurePublications(
  address: LocalPostgresAddress,
  wanted: readonly PublicationSpec[],
): Promise<EnsurePublicationsResult> {
  return await withLocalConnection(address, async (connection) => {
    const changes = new StatementRunner(connection);
    const withoutIdentity: string[] = [];
    const notes = await queryRows<{ database: string; note: string }>(
      connection,
      MANAGED_PUBLICATIONS_SQL,
    );
    const databases = new Set([...notes, ...wanted].map(({ database }) => database));
    for (const database of databases) {
      const declared = wanted.filter((each) => each.database === database);
      const note = notes.find((each) => each.database === database)?.note ?? '[]';
      const owned = parseManagedPublications(note);
      const tables = await reconcileDatabase({ ...address, database }, changes, declared, owned);
      withoutIdentity.push(...tables);
    }
    return { problems: changes.problems, done: changes.done, withoutIdentity };
  });
}

/**
 * Reconciles the publications in one database. Returns the published tables that lack a replica
 * identity.
 */
async function reconcileDatabase(
  address: LocalPostgresAddress & { readonly database: string },
  all: StatementRunner,
  wanted: readonly PublicationSpec[],
  ownedNames: readonly string[],
): Promise<readonly string[]> {
  const { database } = address;
  try {
    return await withLocalConnection(address, async (connection) => {
      const changes = all.withConnection(connection);
      const present = await queryRows<ObservedPublication>(connection, PUBLICATIONS);
      let managedNames = ownedNames;
      for (const name of new Set([...wanted.map((each) => each.name), ...ownedNames])) {
        const change = planPublicationChange(
          { name, database },
          wanted.find((each) => each.name === name),
          { observed: present.find((each) => each.name === name), ownedNames: managedNames },
        );
        if (await changes.runInTransaction(change.statements)) managedNames = change.ownedNames;
      }
      const names = JSON.stringify(wanted.map(({ name }) => name));
      const tables = await queryRows<{ name: string }>(connection, WITHOUT_IDENTITY, [names]);
      return tables.map(({ name }) => name);
    });
  } catch (error) {
    all.problems.push(
      `could not reconcile the publications in database ${database}: ${errorMessage(error)}`,
    );
    return [];
  }
}
