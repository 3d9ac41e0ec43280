/** Makes pg_cron run its jobs on a cluster's primary, and nowhere else. */
type Parameters = Readonly<Record<string, string>>;

const hasCron = (parameters: Parameters): boolean =>
  parameters['shared_preload_libraries']?.includes('pg_cron') === true;

/**
 * By default, pg_cron connects over TCP, for which it has no password. The workers suffice for its five
 * concurrent jobs, even while parallel queries use eight. Each server applies these defaults itself,
 * because a change to the stored spec would restart existing clusters. The names must be in lower case.
 */
export const withCronDefaults = (parameters: Parameters): Parameters =>
  hasCron(parameters) && !('cron.host' in parameters)
    ? { 'cron.use_background_workers': 'on', max_worker_processes: '16', ...parameters }
    : parameters;

/** Keeps pg_cron from running the source's jobs a second time. */
export const withoutSchedulers = (parameters: Parameters): Parameters =>
  hasCron(parameters) ? { ...parameters, 'cron.launch_active_jobs': 'off' } : parameters;

/** Lets the current database's owner schedule jobs, which run with the owner's own privileges. */
export const GRANT_CRON_SQL = `
do $$ begin
  perform from pg_extension where extname = 'pg_cron';
  if found and not has_schema_privilege('pg_database_owner', to_regnamespace('cron'), 'usage')
  then grant usage on schema cron to pg_database_owner; end if;
end $$`;
