/** Regression: a clone failed with "requested timeline 2 is not a child of this server's history". */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { truncateFileHash } from '../../src/core/backups/archive/stored-files';
import { settingsWith } from './support/assignments';
import { findBinDirectory, runAs } from './support/instance-process';
import { LocalCluster } from './support/local-cluster';
import { isStreaming } from './support/reports';

const HISTORY = '1\t0/1000100\tno recovery target specified\n';

describe('a clone whose archive has the history file of an abandoned timeline', function () {
  this.timeout(300_000);

  it("follows its primary's timeline and has all rows", async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    const servers = await LocalCluster.create<'pg1' | 'pg2'>(
      binDirectory,
      ['pg1'],
      settingsWith({}),
    );
    try {
      const { home } = await servers.add('pg2');
      const upstream = servers.upstreamOf('pg2');
      servers.tell({}, { slots: [upstream.slot!] });
      const archive = join(home, 'archive');
      const histories = join(archive, upstream.systemIdentifier, 'wal/histories');
      const hash = truncateFileHash(createHash('sha256').update(HISTORY).digest('hex'));
      mkdirSync(histories, { recursive: true });
      writeFileSync(join(histories, `00000002.history-${hash}`), HISTORY);
      execFileSync('chown', ['-R', `--reference=${archive}`, archive]);
      servers.leader.assign('pg2', { kind: 'clone', volumeId: 'second', from: upstream });
      await servers.until('pg2', ({ volume }) => volume.kind === 'tagged');
      const task = {
        kind: 'standby',
        upstream,
        slots: [],
        sync: null,
        restartFor: null,
      } as const;
      servers.leader.assign('pg2', task, { primaryTimeline: 1 });
      const { report } = await servers.until(
        'pg2',
        (each) => isStreaming(each) || each.problem?.reason === 'TimelineDiverged',
      );
      expect(report.problem).to.equal(null);
      await servers.write(100);
      await servers.expectSameRows('pg2');
    } finally {
      await servers.end();
    }
  });
});
