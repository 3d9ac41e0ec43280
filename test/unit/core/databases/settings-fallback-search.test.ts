/** Settings are reported as rolled back only if PostgreSQL was seen to start without them. */
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { OperatingError } from '../../../../src/core/base/errors';
import { renderSettings, SETTINGS_FILE } from '../../../../src/core/databases/settings';
import { type InstanceSettings } from '../../../../src/core/model/protocol';
import { type ActionContext } from '../../../../src/instance/action-context';
import { saveFallbackSettings } from '../../../../src/instance/postgres/data-directory';
import { startPostgres } from '../../../../src/instance/postgres/starting';
import { dataDirectory } from '../../../../src/instance/volume/volume';
import { RunState } from '../../../../src/instance/run-state';

const MACHINE = {
  ...{ server: 'pg1', majorVersion: 17, port: 5432, volumeBytes: 1024 ** 4 },
  socketDirectory: '/run',
  passfile: '/run/passfile',
  wal: { command: 'wal', socket: '/run/wal' },
};
const withConnections = (count: string): InstanceSettings => ({
  parameters: { max_connections: count, work_mem: `${count}kB` },
  ...{ hba: [], subnet: '10.0.200.0/24', database: 'app', owner: 'app' },
  archive: { compression: 'zstd', timeoutMs: 300_000 },
  retention: { keep: null, maxAgeMs: null },
});
const ignore = (): void => undefined;

describe('a start after an aborted one', () => {
  let volume: string;
  const installed = (): Promise<string> =>
    readFile(join(dataDirectory(volume), SETTINGS_FILE), 'utf8');

  beforeEach(async () => {
    volume = await mkdtemp(join(tmpdir(), 'pgswarm-fallback-'));
    await mkdir(join(dataDirectory(volume), 'pg_wal'), { recursive: true });
    await mkdir(join(dataDirectory(volume), 'global'));
    for (const name of ['PG_VERSION', 'global/pg_control']) {
      await writeFile(join(dataDirectory(volume), name), '');
    }
    // This program accepts all settings.
    await writeFile(join(volume, 'postgres'), '#!/bin/sh\necho 1\n', { mode: 0o755 });
    await writeFile(
      join(dataDirectory(volume), SETTINGS_FILE),
      renderSettings(withConnections('100'), MACHINE),
    );
    await saveFallbackSettings(dataDirectory(volume));
  });
  afterEach(async () => await rm(volume, { recursive: true }));

  // The attempts use the assigned settings and then each of the two fallbacks.
  for (const abortedAttempt of [1, 2, 3, null]) {
    for (const cause of ['a repaired fault', 'the settings']) {
      it(`blames only the real cause: ${cause}, abort in attempt ${abortedAttempt}`, async () => {
        const controller = new AbortController();
        let [attempts, isFaulty, expectations] = [0, true, 0];
        const start = async (): Promise<void> => {
          attempts += 1;
          if (attempts === abortedAttempt) {
            controller.abort();
            controller.signal.throwIfAborted();
          }
          const isNew = /max_connections = '?200/.test(await installed());
          if (isFaulty || (cause === 'the settings' && isNew)) {
            throw new OperatingError('transient', 'StartFailed', 'could not start PostgreSQL');
          }
        };
        const values = {
          ...{ assignment: { settings: withConnections('200') }, markers: {} },
          refused: null as object | null,
        };
        const set = (changes: object): object => Object.assign(values, changes);
        const context = {
          archive: {
            ...{
              database: { systemIdentifier: '1', segmentBytes: 1024 ** 2 },
              prepare: ignore,
              server: { withhold: ignore },
            },
            manualPromotions: { expectRole: () => (expectations += 1) },
          },
          diskSpace: { beforeStart: ignore },
          environment: {
            dataVolume: volume,
            binDirectory: volume,
            runDirectory: volume,
            operators: '127.0.0.1',
          },
          log: { warn: ignore, info: ignore },
          machine: MACHINE,
          postgres: { report: { state: 'stopped', control: { systemIdentifier: '1' } }, start },
          state: { values, set, recordRestart: ignore, beginRun: () => new RunState(ignore) },
        } as unknown as ActionContext;

        const failure = await startPostgres(context, controller.signal).catch(String);
        expect(failure).to.match(abortedAttempt === null ? /could not start/ : /aborted/);
        isFaulty = false;
        await startPostgres(context, new AbortController().signal);

        // The exit of a failed attempt disarms the guard against manual promotions.
        expect(expectations).to.equal(attempts);
        const isBlamed = cause === 'the settings';
        expect(await installed()).to.match(
          isBlamed ? /max_connections = '?100/ : /max_connections = '?200/,
        );
        expect(values.refused !== null).to.equal(isBlamed);
      });
    }
  }
});
