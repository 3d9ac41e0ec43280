type Parameters = Readonly<Record<string, string>>;

/** Keeps pg_cron from running the source's jobs a second time. */
export const withoutSchedulers = (parameters: Parameters): Parameters =>
  parameters['shared_preload_libraries']?.includes('pg_cron') === true
    ? { ...parameters, 'cron.launch_active_jobs': 'off' }
    : parameters;
