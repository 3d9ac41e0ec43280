import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { runPgUpgrade } from '../../../src/adapters/postgres/pg-upgrade';
import { errorMessage } from '../../../src/core/base/errors';

const FAILING_PROGRAM = `#!/bin/sh
cat >&2 <<END
WARNING:  database "de" has a collation version mismatch
HINT:  Rebuild all objects in this database.
END
cat <<END
Checking cluster versions      ok
Could not restore the schema
Failure, exiting
END
exit 1`;
const RESTORE_LOG = `pg_restore: creating TABLE "public.fine"
pg_restore: from TOC entry 218; 1259 16391 TABLE orders app
pg_restore: error: could not execute query`;

describe('a failure of pg_upgrade', () => {
  let root: string;
  before(() => (root = mkdtempSync(join(tmpdir(), 'pgswarm-pg-upgrade-'))));
  after(() => rmSync(root, { recursive: true }));

  it('names the object that caused it, and omits progress and notices', async () => {
    const cluster = { directory: root, binDirectory: root };
    writeFileSync(join(root, 'pg_upgrade'), FAILING_PROGRAM, { mode: 0o755 });
    mkdirSync(join(root, 'pg_upgrade_output.d'));
    writeFileSync(join(root, 'pg_upgrade_output.d/restore.log'), RESTORE_LOG);
    const message = await runPgUpgrade({
      to: 18,
      method: 'link',
      old: { ...cluster, version: 17 },
      next: cluster,
      workDirectory: join(root, 'work'),
      signal: new AbortController().signal,
    }).catch(errorMessage);
    expect(message).to.include('TABLE orders app pg_restore: error: could not execute query');
    expect(message).to.include('Could not restore the schema');
    expect(message).not.to.match(/collation|Rebuild|fine|cluster versions/);
  });
});
