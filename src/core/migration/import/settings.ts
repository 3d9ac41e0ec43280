/** The settings of a cluster that holds an import and does not accept clients yet. */
import { type InstanceSettings } from '../../model/protocol';
import { withoutSchedulers } from '../../databases/schedulers';

/** Rejects clients, and postpones the spec's own publications and subscriptions. */
export const closeForImport = ({
  logical: _,
  ...settings
}: InstanceSettings): InstanceSettings => ({
  ...settings,
  parameters: withoutSchedulers(settings.parameters),
  isClosed: true,
});
