/**
 * The order of the rules. The first rule that returns steps decides, so each rule may assume that
 * none before it has anything to do. This makes the order the argument for safety.
 */
import { archiveRules } from './archive';
import { backupRules } from './backup';
import { bootstrapRules } from './bootstrap';
import { collationRules } from './collations';
import { configurationRules } from './configuration';
import { leaseContractRules } from './contract';
import { certificateRules } from './certificates';
import { databaseRules } from './databases';
import { deletionRules } from './deletion';
import { failoverEligibilityRules } from './eligibility';
import { endpointRules } from './endpoints';
import { failoverRules } from './failover';
import { keyRotationRules } from './keys';
import { dumpLoadRules } from './load';
import { dataLossRules } from './losses';
import { maintenanceRules } from './maintenance';
import { swarmObjectRules } from './objects';
import { promotionRules, promotionWaitRules } from './promotion';
import { backupScheduleRules } from './schedules';
import { diskHealthRules } from './disk-health';
import { diskSpaceRules } from './disk-space';
import { safetyRules } from './safety';
import { serverRules } from './servers';
import { sharedStorageRules } from './shared-storage';
import { storageRules } from './storage';
import { imageRules } from './image';
import { drillScheduleRules } from './drill-schedule';
import { scratchRestoreRules } from './scratch-restores';
import { switchoverRequestRules } from './request';
import { requestExpiryRules } from './request-expiry';
import { disasterRecoveryRules } from './recovery';
import { retentionRules } from './retention';
import { restoreRules } from './restore';
import { switchoverRules } from './switchover';
import { synchronousReplicationRules, syncOverrideRules } from './synchronous';
import { rollbackRules } from './rollback';
import { importRules, importWaitRules } from './import';
import { imageCheckRules } from './image-checks';
import { majorUpgradeRules } from './major-upgrade';
import { pendingMajorUpgradeRules } from './major-upgrade-pending';
import { membershipRules, pendingMembershipRules } from './membership';
import { strayTimelineRules } from './stray-timeline';
import { type Rule } from './rule';
import { unsupportedServerRules } from './unsupported-servers';

export interface RuleGroup {
  readonly name: string;
  /** Why the group has its place in the order. The rule reference includes this text. */
  readonly why: string;
  readonly rules: readonly Rule[];
}

export const RULE_GROUPS: readonly RuleGroup[] = [
  {
    name: 'Deletion',
    why: 'No other rule applies to a cluster that is being deleted, so nothing recreates what these rules remove.',
    rules: deletionRules,
  },
  {
    name: 'Unsupported servers',
    why: 'Every later rule assumes that the servers run version 0.5.0 or later.',
    rules: unsupportedServerRules,
  },
  {
    name: 'Outdated state',
    why: 'Every later rule trusts the state record and the observation of the Swarm. These rules first check that it may.',
    rules: [...rollbackRules, ...safetyRules],
  },
  {
    name: 'Operations that stop the primary',
    why: 'These operations stop or close the primary on purpose. They precede the failover, which would take that for a failure, and every rule that could block them while clients have no writable database.',
    rules: [...majorUpgradeRules, ...importRules, ...restoreRules, ...sharedStorageRules],
  },
  {
    name: 'Role changes',
    why: 'A broken guarantee is withdrawn, a completed promotion is recorded and an expired request is dropped before a failover can rely on them. The failover precedes the waits of a promotion and of a switchover, so that it can replace a primary that fails during either. These waits block all later rules.',
    rules: [
      ...syncOverrideRules,
      ...promotionRules,
      ...requestExpiryRules,
      ...failoverRules,
      ...promotionWaitRules,
      ...failoverEligibilityRules,
      ...switchoverRules,
    ],
  },
  {
    name: 'Guarantees',
    why: 'The next failover depends on the recorded lease settings, synchronous standbys and timeline. They are brought up to date before any later rule stops or removes a server.',
    rules: [...leaseContractRules, ...synchronousReplicationRules, ...dataLossRules],
  },
  {
    name: 'Swarm objects',
    why: 'The members, the image and the storage locations determine the services, so they are recorded and checked before a service is created, updated or removed.',
    rules: [
      ...membershipRules,
      ...imageRules,
      ...imageCheckRules,
      ...storageRules,
      ...swarmObjectRules,
    ],
  },
  {
    name: 'Bootstrap',
    why: 'The servers are running and can report their volumes. A cluster that comes from a recovery file is recognized before empty volumes could be initialized.',
    rules: [...disasterRecoveryRules, ...keyRotationRules, ...bootstrapRules, ...importWaitRules],
  },
  {
    name: 'Servers and clients',
    why: 'Restarts and endpoint changes can wait for a role change, and need the services that the earlier rules create.',
    rules: [
      ...configurationRules,
      ...maintenanceRules,
      ...diskHealthRules,
      ...serverRules,
      ...certificateRules,
      ...databaseRules,
      ...endpointRules,
      ...collationRules,
    ],
  },
  {
    name: 'Archives and backups',
    why: 'This work can be repeated later, so it yields to everything that keeps the database available.',
    rules: [
      ...strayTimelineRules,
      ...archiveRules,
      ...diskSpaceRules,
      ...backupScheduleRules,
      ...backupRules,
      ...retentionRules,
      ...scratchRestoreRules,
      ...drillScheduleRules,
      ...dumpLoadRules,
    ],
  },
  {
    name: 'Planned changes',
    why: 'A switchover or a major upgrade interrupts clients, so it begins only when no earlier rule has anything to do.',
    rules: [...switchoverRequestRules, ...pendingMajorUpgradeRules, ...pendingMembershipRules],
  },
];
