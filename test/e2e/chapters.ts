/** Runs the commands in the documentation, except for the tutorial. */
import { expect } from 'chai';
import { eventually } from '../support/eventually';
import { Deployment } from './deployment';
import { CLUSTER, Terminal } from './terminal';

/** The documented commands, ordered so that the preconditions of each command are met. */
export const DOCUMENTED_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  'cluster files': [
    'pgswarm validate -f pair.yaml',
    'pgswarm validate -f examples/pair.yaml',
    'pgswarm validate -f a.yaml -f b.yaml -o json',
    'pgswarm plan -f pair.yaml',
    'pgswarm plan -f examples/pair.yaml',
    'pgswarm plan -f orders.yaml',
    'pgswarm plan -f orders.yaml -o json',
    'pgswarm apply -f orders.yaml --dry-run',
    'pgswarm apply -f orders.yaml --wait',
    'pgswarm apply -f pair.yaml --wait',
    'pgswarm apply -f examples/pair.yaml --wait',
    'pgswarm apply -f orders.yaml --watch',
    'pgswarm resolve orders',
    'pgswarm resolve orders --keep pg2 --accept-data-loss',
  ],
  inspection: [
    'pgswarm version',
    'pgswarm status',
    'pgswarm status orders',
    'pgswarm status orders --watch',
    'pgswarm status orders --replication',
    'pgswarm status orders -o json',
    'pgswarm top orders',
    'pgswarm top orders pg2 --watch',
    'pgswarm why orders',
    'pgswarm why orders -o yaml',
    'pgswarm page',
    'pgswarm connect orders',
    'pgswarm connect orders --with-password',
    'pgswarm connect orders --role ro',
    'pgswarm connect orders --as shop --database shop --with-password',
    'pgswarm connect orders --as shop --secret orders-shop',
    'pgswarm connect orders --ca > orders.pem',
    'PGSSLMODE=verify-full PGSSLROOTCERT=orders.pem psql "$(pgswarm connect orders --with-password)"',
    'psql "$(pgswarm connect orders --with-password)"',
    'pgswarm psql orders',
    'pgswarm psql orders --superuser',
    'pgswarm psql orders --superuser -- app',
    "pgswarm psql orders --superuser -- -c 'CREATE EXTENSION pg_stat_statements'",
    "pgswarm psql orders --role ro -- -c 'SELECT now()'",
    "pgswarm psql orders -- -c 'SELECT slot_name, active, pg_size_pretty(pg_current_wal_lsn() - restart_lsn) FROM pg_replication_slots'",
    "pgswarm psql orders --superuser -- -c 'select datname, usename, state, count(*) from pg_stat_activity group by 1, 2, 3'",
    'pgswarm simulate orders --lose n1',
    'pgswarm simulate orders --lose n1,n2',
    'pgswarm simulate orders --lose server:pg1',
    'pgswarm simulate orders --lose server:pg1 -o json',
    'pgswarm events orders',
    'pgswarm events orders --since 2h --long',
    'pgswarm events orders --since 2h --watch -o json',
    'pgswarm events orders --since 2026-11-21T17:00:00Z --watch -o json',
    'pgswarm logs orders',
    'pgswarm logs orders pg1',
    'pgswarm logs orders pg1 -f --tail 10',
    'pgswarm report orders',
    'pgswarm report orders -o /tmp/orders.tar.gz',
    'pgswarm completion bash > /etc/bash_completion.d/pgswarm',
    'pgswarm completion zsh > "${fpath[1]}/_pgswarm"',
    'pgswarm completion fish > ~/.config/fish/completions/pgswarm.fish',
  ],
  'the operators': [
    'pgswarm doctor',
    'pgswarm doctor -o json',
    'pgswarm upgrade',
    'pgswarm upgrade orders',
    'pgswarm upgrade orders --accept-collation-change',
    'pgswarm install --no-page --metrics-port off',
    'pgswarm install --page',
    'pgswarm install --page 7780',
    'pgswarm install --revoke-page-links',
    'pgswarm install --allow-sources cluster:orders',
    'pgswarm install',
  ],
  'the root key': [
    'pgswarm root-key',
    'pgswarm root-key --rotate',
    'pgswarm connect orders --with-password',
    'pgswarm root-key --finish',
  ],
  maintenance: [
    'pgswarm password orders app',
    'pgswarm password orders app --rotate',
    'pgswarm connect orders --with-password',
    'pgswarm password orders app --finish',
    'pgswarm pause orders',
    'pgswarm resume orders',
    'pgswarm fence orders pg2',
    'pgswarm unfence orders pg2',
    'pgswarm restart orders pg2',
    'pgswarm restart orders',
    'pgswarm restart orders --switchover',
    'pgswarm reclone orders pg2',
    'pgswarm reclone orders pg2 --replace-data',
    'pgswarm reclone orders pg2 --cancel',
    'pgswarm promote orders pg2',
    'pgswarm promote orders pg1',
    'pgswarm promote orders pg2 --accept-data-loss',
    'pgswarm promote orders pg1',
    'pgswarm promote orders pg2 --primary-is-dead --yes',
    'pgswarm promote orders pg1',
    'pgswarm fence orders pg1 --yes',
    'pgswarm unfence orders pg1',
    'pgswarm fence orders --all --yes',
    'pgswarm unfence orders --all',
  ],
  backups: [
    'pgswarm archive pause orders',
    'pgswarm archive pause orders --for 2h',
    'pgswarm archive pause orders --server pg2 --for 2h',
    'pgswarm archive resume orders',
    'pgswarm archive expire orders',
    'pgswarm backup orders',
    'pgswarm backup orders --incremental',
    'pgswarm backup orders --plain --max-rate 50MB',
    'pgswarm backup orders --method snapshot',
    'pgswarm backup orders --method dump',
    'pgswarm backup orders --cancel',
    'pgswarm backups orders',
    'pgswarm backups orders -o json',
    'pgswarm load orders 20261121T050000Z --database app',
    'pgswarm load orders 20261121T050000Z --database app --replace',
    'pgswarm load orders 20261121T050000Z --replace --yes',
    'pgswarm dump orders --format custom -o orders.dump',
    'pgswarm drill orders',
    'pgswarm drill orders --server pg2',
  ],
  restores: [
    'pgswarm dump orders --table coupons --time 2026-11-21T17:14:59Z --transaction',
    'pgswarm dump orders --before-drop coupons --transaction | pgswarm psql orders --superuser',
    "pgswarm dump orders --table coupons --time '10m ago' --into coupons_before | pgswarm psql orders --superuser",
    'pgswarm dump orders --database shop --time 2026-11-21T17:14:59Z --format custom | pgswarm load orders - --database shop --replace --yes',
    'pgswarm restore orders --preview --time 2026-11-21T17:14:59Z',
    'pgswarm psql orders --preview',
    'pgswarm restore orders --end-preview',
    'pgswarm restore orders --preview --name before-migration',
    'pgswarm restore orders --end-preview',
    'pgswarm plan -f examples/restored.yaml',
    'pgswarm apply -f examples/restored.yaml --wait',
    'pgswarm backup orders-restored',
    'pgswarm delete orders-restored --volumes --yes',
    'pgswarm restore orders --before-drop coupons',
    'pgswarm restore orders --time 2026-11-21T17:14:59Z',
    'pgswarm restore orders --undo',
    'pgswarm restore orders --time 2026-11-21T17:14:30Z',
    'pgswarm restore orders --xid 731 --exclusive',
    'pgswarm restore orders --accept',
  ],
  deletion: [
    'pgswarm recovery-file export site.recovery',
    'pgswarm recovery-file show site.recovery',
    'pgswarm recovery-file extract site.recovery --to clusters',
    'pgswarm delete orders',
    'pgswarm install --recovery-file site.recovery',
    'pgswarm apply -f clusters/orders.yaml --wait',
    'pgswarm apply -f examples/pair.yaml --wait',
    'pgswarm delete orders --volumes --yes',
    'pgswarm init orders > orders.yaml',
    'pgswarm init orders --publish > orders.yaml',
    "pgswarm init orders --require-tls --off-site 's3://backups?region=eu-central-1'",
    "pgswarm init orders --off-site 's3://orders-backups?region=eu-central-1' > orders.yaml",
  ],
};
/** The expected row count of `marks` after each restore. `Terminal` inserts two rows beforehand. */
export const ROWS_AFTER: Readonly<Record<string, string>> = {
  'pgswarm restore orders --before-drop coupons': '2',
  'pgswarm restore orders --time 2026-11-21T17:14:59Z': '1',
  'pgswarm restore orders --undo': '2',
  'pgswarm restore orders --xid 731 --exclusive': '0',
  'pgswarm restore orders --accept': '0',
};
/** The spec fields that the manual page on connections assumes. */
const APPLICATION = `  endpoint: { port: 6432 }
  roles: [{ name: shop }]
  databases: [{ name: shop, owner: shop, extensions: [pgcrypto] }]
`;

/** Defines a suite that runs the given chapters on a new cluster. */
export function describeChapters(...chapters: readonly string[]): void {
  describe(`documented commands: ${chapters.join(', ')}`, function () {
    this.timeout(900_000);
    let deployment: Deployment;
    let terminal: Terminal;

    const count = (): Promise<string> => deployment.sql(CLUSTER, 'select count(*) from marks');

    before(async () => {
      deployment = await Deployment.open();
      terminal = new Terminal(deployment);
      if (chapters.includes('inspection')) terminal.declare('pg1', APPLICATION);
      await terminal.type('pgswarm apply -f pair.yaml --wait');
      await deployment.sql(CLUSTER, 'create table marks (id int)');
    });

    after(async () => {
      // `pgswarm connect --secret` created this secret.
      if (chapters.includes('inspection')) await deployment.docker(['secret', 'rm', 'orders-shop']);
      await deployment.clear();
    });

    for (const chapter of chapters) {
      it(chapter, async () => {
        if (chapter === 'restores') await terminal.createRecoveryTargets();
        // The update after a key rotation makes pg2 the primary for a while, and pg1's data outdated.
        if (chapter === 'deletion') await deployment.ready(CLUSTER, 'pg1');
        for (const line of DOCUMENTED_COMMANDS[chapter]!) {
          const said = await terminal.type(line);
          if (line.includes('--method dump')) {
            terminal.known.dump = /^Backup (\S+)/m.exec(said)![1]!;
          }
          const rows = ROWS_AFTER[line];
          if (rows !== undefined) {
            // The server may not accept connections yet, but its first answer must be correct.
            expect(await eventually(count), line).to.equal(rows);
          }
        }
      });
    }
  });
}
