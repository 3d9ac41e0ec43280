/**
 * Starts a promotion at every step of the worker that re-enables the WAL summarizer. The simulated
 * summarizer never catches up, so a promotion succeeds only if summarization stays off.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import {
  renderWalSummaryConfig,
  WAL_SUMMARY_CONFIG_FILE,
} from '../../../src/core/databases/settings';
import { WalSummarizerController } from '../../../src/instance/postgres/wal-summarizer';
import { CURRENT_SETTING_SQL } from '../../../src/adapters/postgres/sql';

const STEPS = ['querying', 'reading its file', 'reloading', 'finished'] as const;
type Step = (typeof STEPS)[number];

describe('re-enabling the WAL summarizer', () => {
  let directory: string;
  let isOn: boolean;
  let onStep: (step: Step) => Promise<void>;
  let controller: WalSummarizerController;

  /** PostgreSQL applies a reload asynchronously, so it is visible only after this call. */
  const applyConfiguration = (): boolean => {
    const text = readFileSync(join(directory, WAL_SUMMARY_CONFIG_FILE), 'utf8');
    isOn = text === renderWalSummaryConfig(false);
    return isOn;
  };

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'pgswarm-'));
    writeFileSync(join(directory, WAL_SUMMARY_CONFIG_FILE), renderWalSummaryConfig(true));
    isOn = false;
    onStep = async () => await Promise.resolve();
    const postgres = {
      connection: {
        query: async (text: string) => {
          if (text === CURRENT_SETTING_SQL) return [{ value: applyConfiguration() ? 'on' : 'off' }];
          const row = { isOn, pid: null, readLsn: null, walLsn: '0/3000000', timelines: 1 };
          await onStep('querying');
          setImmediate(() => void onStep('reading its file'));
          return [row];
        },
      },
      reload: async () => await onStep('reloading'),
    };
    controller = new WalSummarizerController({
      directory,
      machine: { majorVersion: 17 },
      postgres: postgres as never,
      log: createLogger({ silent: true }),
    });
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it('enables the summarizer if no promotion is in progress', async () => {
    await controller.run();
    expect(applyConfiguration()).to.equal(true);
  });

  it('enables the summarizer in the first run after a promotion', async () => {
    await controller.whilePromoting(async () => await Promise.resolve());
    await controller.run();
    expect(applyConfiguration()).to.equal(true);
  });

  for (const step of STEPS) {
    for (const isSlow of [true, false]) {
      const promotion = isSlow ? 'outlasts the worker' : 'ends first';
      it(`leaves it off if the worker is ${step} and the promotion ${promotion}`, async () => {
        const seen: boolean[] = [];
        const promotions: Promise<void>[] = [];
        const running = Promise.resolve().then(async () => await controller.run());
        onStep = async (reached) => {
          if (reached !== step) return;
          onStep = async () => await Promise.resolve();
          promotions.push(
            controller.whilePromoting(async () => {
              if (isSlow) await running;
              seen.push(applyConfiguration());
            }),
          );
          if (!isSlow) await Promise.all(promotions);
        };
        await running;
        await onStep('finished');
        await Promise.all(promotions);
        expect([...seen, applyConfiguration()]).to.deep.equal([false, false]);
      });
    }
  }
});
