/** Errors and hints of dumps and loads. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runProgram } from '../../../src/adapters/postgres/programs';
import { runCli } from '../../../src/cli/main';
import { buildPsqlLocalFileHint } from '../../../src/cli/text/local-file-hints';
import { type BackupSummary } from '../../../src/core/model/types/backup';
import { type OperatingError } from '../../../src/core/base/errors';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import {
  summarizeProgramErrors,
  explainBackupFailure,
} from '../../../src/instance/backup/failures';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { failureOf } from '../../support/failure';
import { running, withReport, withSpec } from '../../support/world';

describe('the error of a failed dump', () => {
  const HINT = 'HINT:  You might need to increase "max_locks_per_transaction".';
  const explain = (error: string): OperatingError => {
    const query = `pg_dump: detail: Query was: LOCK TABLE ${'public.manifest, '.repeat(9000)}`;
    const output = `pg_dump: error: query failed: ERROR:  ${error}\n${HINT}\n${query}`;
    return explainBackupFailure(new Error(output), 'taking backup 1') as OperatingError;
  };

  it('is short and includes the hint', () => {
    const { code, message } = explain('out of shared memory');
    expect(code).to.equal('LockTableFull');
    expect(message)
      .to.include('out of shared memory')
      .and.include(HINT)
      .and.have.length.below(1000);
  });

  it('is not classified by table names', () => {
    expect(explain('deadlock detected').code).to.equal('BackupFailed');
  });

  it('is not displaced by a statement of many lines', async () => {
    const script = `{ echo 'ERROR:  failed'; echo '${HINT}'; seq 100; } >&2; exit 1`;
    const { message } = await failureOf(runProgram('sh', ['-c', script], { binDirectory: '' }));
    expect(summarizeProgramErrors(message)).to.include('ERROR:  failed').and.include(HINT);
  });
});

describe('the hints of load and psql', () => {
  const at = '2026-01-01T00:00:00.000Z';
  const withDump = (server: string, problem: string | null): ClusterSnapshot => {
    const dump = {
      id: 'd1',
      method: 'dump',
      wal: null,
      parent: null,
      startedAt: at,
      stoppedAt: at,
    };
    const backups = [{ ...dump, verification: { at, problem } } as BackupSummary];
    return withReport(running(), server, { backups });
  };

  async function errorOf(
    command: string,
    situation = running(),
    executed: (readonly string[])[] = [],
  ): Promise<string> {
    const output = recordingOutput(null);
    const ports = portsOf(await world(situation), output);
    const access = ports.connect();
    const superuser = () =>
      Promise.resolve({ owner: 'app', password: '', isChanged: true } as never);
    const operator = { ...access.operator, superuser, credentials: superuser };
    const execute: typeof access.execute = (program) => {
      executed.push(program.command);
      return Promise.resolve(1);
    };
    const connect = () => ({ ...access, operator, execute });
    expect(await runCli(command.split(' '), { ...ports, connect })).to.equal(1);
    return output.text();
  }

  it('do not promise a copy of a dump that failed verification', async () => {
    expect(await errorOf('load orders d1 --yes', withDump('pg2', 'permission denied'))).to.include(
      'not be copied to the primary because it failed verification on pg2: permission denied',
    );
  });

  it('name a declared subscription before asking for confirmation', async () => {
    const from = {
      hosts: [],
      database: 'a',
      user: 'a',
      passwordSecret: 'a',
      tls: 'offered' as const,
    };
    const subscriptions = [{ name: 'sales', database: 'app', publications: [], from }];
    const situation = withSpec(withDump('pg1', null), { subscriptions });
    expect(await errorOf('load orders d1 --replace', situation)).to.include(
      'used by subscription sales',
    );
  });

  it('name a local file that does not exist', async () => {
    expect(await errorOf('load orders ./app.dump')).to.include('File ./app.dump does not exist');
  });

  it('name the psql command for a script that is not a dump', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'pgswarm-script-'));
    const path = join(directory, 'script.sql');
    writeFileSync(path, 'create table t ();\n');
    const error = await errorOf(`load orders ${path} --database shop`).finally(() =>
      rmSync(directory, { recursive: true }),
    );
    const [, advice = '', input] = /^ +pgswarm (.*) < (.*)$/m.exec(error) ?? [];
    expect(input).to.equal(path);
    const executed: (readonly string[])[] = [];
    await errorOf(advice, running(), executed);
    expect(executed[0]?.slice(3)).to.deep.equal(['psql', '-d', 'shop', '-v', 'ON_ERROR_STOP=1']);
  });

  it('show how to run a local script with the same options', async () => {
    expect(await errorOf('psql orders --superuser -- -d shop -1f schema.sql')).to.include(
      'cat schema.sql | pgswarm psql orders --superuser -- -d shop -1f -',
    );
    for (const args of [['-f', 'a b'], ['-fa b'], ['--file', 'a b'], ['--file=a b']]) {
      expect(buildPsqlLocalFileHint('psql', args)).to.include("cat 'a b' | psql -- -f -");
    }
    expect(buildPsqlLocalFileHint('psql', ['-dfoo', '--field-separator=,', '-f', '-'])).to.equal(
      null,
    );
  });
});
