/** The settings of a cluster that holds an import and does not accept clients yet. */
import { type InstanceSettings } from '../../model/protocol';

type Parameters = Readonly<Record<string, string>>;

/** Keeps pg_cron from running the source's jobs a second time. */
export const withoutSchedulers = (parameters: Parameters): Parameters =>
  parameters['shared_preload_libraries']?.includes('pg_cron') === true
    ? { ...parameters, 'cron.launch_active_jobs': 'off' }
    : parameters;

/** Rejects clients, and postpones the spec's own publications and subscriptions. */
export const closeForImport = ({
  logical: _,
  ...settings
}: InstanceSettings): InstanceSettings => ({
  ...settings,
  parameters: withoutSchedulers(settings.parameters),
  isClosed: true,
});
