/**
 * The subscriptions that a restore disabled. The file is in the data directory, so standbys and
 * backups have it too.
 */
import { type InheritedSubscription } from '../../core/backups/restore/inherited-subscriptions';
import { jsonFile } from './file';

export const INHERITED_SUBSCRIPTIONS = jsonFile<{
  readonly subscriptions: readonly InheritedSubscription[];
}>('pgswarm-subscriptions.json');
