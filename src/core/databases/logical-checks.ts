/** Validation of `spec.publications` and `spec.subscriptions` that the schema cannot express. */
import { type SpecDraft } from '../model/spec/draft';
import {
  createFieldError,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../model/spec/findings';
import { DEFAULTS } from '../model/spec/generated';
import { replicationOriginLimit } from '../postgres/limits';
import { parseTableName } from './publications';

/** PostgreSQL's default `max_logical_replication_workers`. Each subscription needs one worker. */
const WORKERS = 4;
/**
 * The minimum PostgreSQL version for subscribers. Earlier versions apply changes as a superuser, so
 * a table owner's triggers would run with superuser privileges.
 */
const SUBSCRIBES_SINCE = 16;
const NAME_BYTES_MAX = 63;

export function checkLogicalReplication(spec: SpecDraft): ValidationFinding[] {
  const { publications = [], subscriptions = [] } = spec;
  const first = spec.postgres?.database ?? DEFAULTS.postgres.database;
  return [
    ...checkNames('spec.publications', publications, first),
    ...checkNames('spec.subscriptions', subscriptions, first),
    ...publications.flatMap((publication, index) =>
      (publication?.tables ?? []).flatMap((table, place) =>
        table === undefined
          ? []
          : checkTable(`spec.publications[${index}].tables[${place}]`, table),
      ),
    ),
    ...(publications.length === 0 ? [] : checkLevel(spec)),
    ...(subscriptions.length === 0 ? [] : checkSubscriber(spec, subscriptions.length)),
  ];
}

interface Named {
  readonly name?: string | undefined;
  readonly database?: string | undefined;
}

function checkNames(
  path: string,
  items: readonly (Named | undefined)[],
  first: string,
): ValidationFinding[] {
  const seen = new Set<string>();
  return items.flatMap((item, index) => {
    const { name, database = first } = item ?? {};
    if (name === undefined) return [];
    const at = `${path}[${index}].name`;
    const key = JSON.stringify([database, name]);
    const isDuplicate = seen.has(key);
    seen.add(key);
    if (isDuplicate) {
      const message = `${quoteForMessage(name)} is declared more than once in the same database`;
      return [createFieldError(at, message, 'remove the duplicate')];
    }
    // Reject names that are too long. PostgreSQL would truncate them, and pgswarm would then fail
    // to find the object.
    if (new TextEncoder().encode(name).length > NAME_BYTES_MAX) {
      return [
        createFieldError(
          at,
          `the name ${quoteForMessage(name)} is longer than 63 bytes`,
          'use a shorter name',
        ),
      ];
    }
    // eslint-disable-next-line no-control-regex -- matches control characters deliberately
    if (!/[\u0000-\u001f\u007f]/.test(name)) return [];
    return [
      createFieldError(
        at,
        'the name contains a control character',
        'write the name on a single line',
      ),
    ];
  });
}

function checkTable(at: string, table: string): ValidationFinding[] {
  if (parseTableName(table) !== null) return [];
  const message = `invalid table name ${quoteForMessage(table)}`;
  const hint =
    'use the format SCHEMA.TABLE, such as public.orders; quote names that contain a dot, as in "v1.0"."orders"';
  return [createFieldError(at, message, hint)];
}

/** Looks up a PostgreSQL parameter in the spec, ignoring the case of its name. */
const parameterOf = ({ postgres }: SpecDraft, wanted: string): string | undefined => {
  const found = Object.entries(postgres?.parameters ?? {}).find(
    ([name]) => name.toLowerCase() === wanted,
  );
  return found?.[1] === undefined ? undefined : String(found[1]);
};

function checkLevel(spec: SpecDraft): ValidationFinding[] {
  if (parameterOf(spec, 'wal_level')?.toLowerCase() === 'logical') return [];
  const message = 'publications require wal_level to be logical';
  const hint =
    'set `wal_level: logical` under `spec.postgres.parameters`; this causes a rolling restart';
  return [createFieldError('spec.publications', message, hint)];
}

function checkSubscriber(spec: SpecDraft, count: number): ValidationFinding[] {
  const version = spec.postgres?.version;
  if (version !== undefined && version < SUBSCRIBES_SINCE) {
    const message = `subscriptions are not supported on PostgreSQL ${version}, because that version applies changes as a superuser and would run other roles' triggers with superuser privileges`;
    return [
      createFieldError(
        'spec.subscriptions',
        message,
        'use PostgreSQL 16 or later for the subscriber',
      ),
    ];
  }
  return [
    ...checkWorkers(spec, count),
    ...(version === undefined ? [] : checkOrigins(spec, count, version)),
  ];
}

function checkOrigins(spec: SpecDraft, count: number, version: number): ValidationFinding[] {
  const { name, byDefault } = replicationOriginLimit(version);
  const limit = Number(parameterOf(spec, name) ?? byDefault);
  if (limit > count) return [];
  const message = `the subscriptions need ${count + 1} replication origins (one each, plus one to copy tables), but ${name} is ${limit}`;
  const hint = `set \`${name}: ${count + 2}\` under \`spec.postgres.parameters\``;
  return [createFieldWarning('spec.subscriptions', message, hint)];
}

function checkWorkers(spec: SpecDraft, count: number): ValidationFinding[] {
  const workers = Number(parameterOf(spec, 'max_logical_replication_workers') ?? WORKERS);
  if (workers > count) return [];
  const message = `the subscriptions need ${count + 1} workers (one each, plus one to copy tables), but max_logical_replication_workers is ${workers}`;
  const hint = `set \`max_logical_replication_workers: ${count + 2}\` and \`max_worker_processes: ${count + 8}\` under \`spec.postgres.parameters\``;
  return [createFieldWarning('spec.subscriptions', message, hint)];
}
