/** Default settings and tasks for test assignments. */
import { type InstanceSettings, type AssignedTask } from '../../../src/core/model/protocol';

/** Returns settings for a small server that accepts password logins from localhost. */
export const settingsWith = (changes: Partial<InstanceSettings> = {}): InstanceSettings => ({
  parameters: { shared_buffers: '32MB', max_connections: '40' },
  hba: ['host all all 127.0.0.1/32 scram-sha-256'],
  subnet: '10.0.200.0/24',
  database: 'app',
  owner: 'app',
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  retention: { keep: null, maxAgeMs: null },
  ...changes,
});

type PrimaryTask = Extract<AssignedTask, { kind: 'primary' }>;

/** Returns a primary task without a lease or synchronous standbys. */
export const primaryWith = (changes: Partial<PrimaryTask> = {}): PrimaryTask => ({
  kind: 'primary',
  slots: [],
  checkpointFor: null,
  contract: null,
  sync: null,
  restartFor: null,
  ...changes,
});
