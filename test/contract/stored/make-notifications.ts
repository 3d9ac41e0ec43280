/** Writes the notification fixture with the code of this checkout. See ../README.md. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { format, resolveConfig } from 'prettier';
import { type Condition } from '../../../src/core/reporting/status';
import { TransitionKeeper } from '../../../src/operator/transition-keeper';
import { MemoryStore } from '../../support/memory-store';
import { recorded } from '../recorded';
import {
  FAILED_AT,
  leaderPorts,
  notificationsFile,
  notify,
  type StoredNotifications,
} from './notifications';
import { storeOn, type Configs } from './records';

const fail = (condition: Condition): Condition =>
  condition.type === 'BackupRecent'
    ? { ...condition, status: 'False', reason: 'BackupFailed', since: FAILED_AT }
    : condition;

async function main(version: string): Promise<void> {
  const well = recorded('cluster').status;
  const status = { ...well, conditions: well.conditions.map(fail) };
  const store = new MemoryStore();
  await notify(leaderPorts(store, status, 0));
  const ports = leaderPorts(store, status, 5);
  assert.deepEqual(await notify(ports, '/slow'), ['/fast last backup failed']);
  const keeper = new TransitionKeeper(ports);
  for (let round = 0; round < 2; round += 1) await keeper.save();

  const configs: Configs = {};
  for (const { name, value } of await store.list()) await storeOn(configs).create(name, value);
  const text = JSON.stringify({ configs, status } satisfies StoredNotifications);
  const style = await resolveConfig(__filename);
  writeFileSync(notificationsFile(version), await format(text, { ...style, parser: 'json' }));
}

void main(process.argv[2]!);
