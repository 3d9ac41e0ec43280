/**
 * Loads each command's implementation on demand. Otherwise a command such as `pgswarm status` would
 * spend most of its startup time loading modules that it does not use.
 */
/* eslint-disable @typescript-eslint/no-require-imports -- in CommonJS `import()` requires file extensions, which differ between src and dist */
import type * as Apply from './commands/apply';
import type * as Archive from './commands/archive';
import type * as Backup from './commands/backup';
import type * as Complete from './commands/complete';
import type * as Completion from './completion';
import type * as Connect from './commands/connect';
import type * as Cutover from './commands/cutover';
import type * as Delete from './commands/delete';
import type * as Doctor from './commands/doctor';
import type * as Drill from './commands/drill';
import type * as Dump from './commands/dump';
import type * as Events from './commands/events';
import type * as Fence from './commands/fence';
import type * as FenceAll from './commands/fence-all';
import type * as Image from './commands/image';
import type * as Init from './commands/init';
import type * as Install from './commands/install';
import type * as Load from './commands/load';
import type * as Logs from './commands/logs';
import type * as MajorUpgrade from './commands/major-upgrade';
import type * as Page from './commands/page';
import type * as Password from './commands/password';
import type * as Pause from './commands/pause';
import type * as Plan from './commands/plan';
import type * as Promote from './commands/promote';
import type * as Psql from './commands/psql';
import type * as Reclone from './commands/reclone';
import type * as Report from './commands/report';
import type * as Resolve from './commands/resolve';
import type * as Restart from './commands/restart';
import type * as Restore from './commands/restore';
import type * as Simulate from './commands/simulate';
import type * as Status from './commands/status';
import type * as StoreBackups from './commands/store-backups';
import type * as RootKey from './commands/root-key';
import type * as UpgradeServers from './commands/upgrade-servers';
import type * as Validate from './commands/validate';
import type * as Why from './commands/why';
import type * as Access from './operator/swarm-access';
import { type SwarmConnection } from './ports';
import type * as RecoveryFile from './commands/recovery-file';
import type * as RecoveryInstall from './recovery-file/install';
import type * as TestNotification from './commands/test-notification';
import type * as Top from './commands/top';

export const lazyCommands = {
  apply: (): typeof Apply => require('./commands/apply') as typeof Apply,
  archive: (): typeof Archive => require('./commands/archive') as typeof Archive,
  backup: (): typeof Backup => require('./commands/backup') as typeof Backup,
  complete: (): typeof Complete => require('./commands/complete') as typeof Complete,
  completion: (): typeof Completion => require('./completion') as typeof Completion,
  connect: (): typeof Connect => require('./commands/connect') as typeof Connect,
  majorUpgrade: (): typeof MajorUpgrade =>
    require('./commands/major-upgrade') as typeof MajorUpgrade,
  cutover: (): typeof Cutover => require('./commands/cutover') as typeof Cutover,
  delete: (): typeof Delete => require('./commands/delete') as typeof Delete,
  doctor: (): typeof Doctor => require('./commands/doctor') as typeof Doctor,
  drill: (): typeof Drill => require('./commands/drill') as typeof Drill,
  dump: (): typeof Dump => require('./commands/dump') as typeof Dump,
  events: (): typeof Events => require('./commands/events') as typeof Events,
  fence: (): typeof Fence => require('./commands/fence') as typeof Fence,
  fenceAll: (): typeof FenceAll => require('./commands/fence-all') as typeof FenceAll,
  image: (): typeof Image => require('./commands/image') as typeof Image,
  init: (): typeof Init => require('./commands/init') as typeof Init,
  install: (): typeof Install => require('./commands/install') as typeof Install,
  load: (): typeof Load => require('./commands/load') as typeof Load,
  logs: (): typeof Logs => require('./commands/logs') as typeof Logs,
  top: (): typeof Top => require('./commands/top') as typeof Top,
  testNotification: (): typeof TestNotification =>
    require('./commands/test-notification') as typeof TestNotification,
  page: (): typeof Page => require('./commands/page') as typeof Page,
  password: (): typeof Password => require('./commands/password') as typeof Password,
  pause: (): typeof Pause => require('./commands/pause') as typeof Pause,
  plan: (): typeof Plan => require('./commands/plan') as typeof Plan,
  promote: (): typeof Promote => require('./commands/promote') as typeof Promote,
  psql: (): typeof Psql => require('./commands/psql') as typeof Psql,
  reclone: (): typeof Reclone => require('./commands/reclone') as typeof Reclone,
  recoveryFile: (): typeof RecoveryFile =>
    require('./commands/recovery-file') as typeof RecoveryFile,
  recoveryInstall: (): typeof RecoveryInstall =>
    require('./recovery-file/install') as typeof RecoveryInstall,
  report: (): typeof Report => require('./commands/report') as typeof Report,
  resolve: (): typeof Resolve => require('./commands/resolve') as typeof Resolve,
  restart: (): typeof Restart => require('./commands/restart') as typeof Restart,
  restore: (): typeof Restore => require('./commands/restore') as typeof Restore,
  simulate: (): typeof Simulate => require('./commands/simulate') as typeof Simulate,
  status: (): typeof Status => require('./commands/status') as typeof Status,
  storeBackups: (): typeof StoreBackups =>
    require('./commands/store-backups') as typeof StoreBackups,
  rootKey: (): typeof RootKey => require('./commands/root-key') as typeof RootKey,
  upgradeServers: (): typeof UpgradeServers =>
    require('./commands/upgrade-servers') as typeof UpgradeServers,
  validate: (): typeof Validate => require('./commands/validate') as typeof Validate,
  why: (): typeof Why => require('./commands/why') as typeof Why,
};

/** Opens the Swarm client. The Docker library is large, so it is loaded only when needed. */
export const connectToSwarm = (): SwarmConnection =>
  (require('./operator/swarm-access') as typeof Access).connectToSwarm();
