/** Runs commands from the documentation against the tutorial's cluster. */
import { expect } from 'chai';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt, waitFor } from '../lab/shell';
import { ROOT, type Deployment } from './deployment';

export const CLUSTER = 'orders';
export const PAIR = 'examples/pair.yaml';
const RESTORED = 'examples/restored.yaml';

/** Matches commands that run until interrupted. */
const FOLLOWS = / --watch\b| -f --tail/;
const ENDED_BY_TIMEOUT = 124;
/** The errors that these commands may legitimately produce on a healthy cluster. */
const REFUSALS: Readonly<Record<string, RegExp>> = {
  'pgswarm load orders 20261121T050000Z --database app': /is not empty; use --replace/,
  'pgswarm resolve orders --keep pg2 --accept-data-loss': /[Nn]o rollback/,
  'pgswarm upgrade orders --accept-collation-change': /No update of orders is waiting/,
  'pgswarm promote orders pg1': /is already the primary of orders/,
  'pgswarm promote orders pg2 --accept-data-loss': /A switchover without data loss is possible/,
  'pgswarm promote orders pg2 --primary-is-dead --yes': /Cannot use --primary-is-dead: pg1 reports/,
};
/** Temporary errors while a dump is copied, the operators restart or a server is cloned. */
const TEMPORARY_ERRORS =
  /but not on the primary|has not received a backup list|currently no operator leader|the web UI is disabled|has no data yet/;
/** Shell functions that stand in for the programs used in the documentation. */
const SHELL = `
  set -o pipefail
  pgswarm() { node "${ROOT}/dist/main.js" "$@"; }
  export -f pgswarm
`;
/** Matches commands that prompt for confirmation. */
const ASKS = /^pgswarm (delete|load|promote|reclone|restore) (?!.*--yes)/;

export class Terminal {
  /** Values for the examples: a time between two writes, the first write's XID, and a dump ID. */
  readonly known = { moment: '', xid: '', dump: '' };
  readonly #deployment: Deployment;
  #pair = '';
  #restored = join(ROOT, RESTORED);

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.declare('pg1');
  }

  /** Writes the cluster file with the given primary and extra spec fields. */
  declare(primary: string, more = ''): void {
    const text = readFileSync(join(ROOT, PAIR), 'utf8');
    const declared = text.replace('primary: pg1', `primary: ${primary}`);
    this.#pair = this.#deployment.file('pair.yaml', declared + more);
  }

  async type(line: string): Promise<string> {
    const typed = line
      // The output of `init` must not overwrite the cluster file that the other commands use.
      .replace(/^(pgswarm init .*) > .*/, '$1')
      .replace('--name quickstart', `--name ${this.#deployment.lab.name}`)
      .replace(/\S*(pair|orders|a)\.yaml/, this.#pair)
      .replace(/\S*(restored|b)\.yaml/, this.#restored)
      .replace(/--time ('.*?'|\S+)/, `--time ${this.known.moment}`)
      .replace(/--xid \S+/, `--xid ${this.known.xid}`)
      .replace(
        'site.recovery',
        '$& --allow-insecure-connection --passphrase-file <(echo a test passphrase)',
      )
      .replace('20261121T050000Z', this.known.dump)
      .replace('/tmp/orders.tar.gz', 'orders.tar.gz')
      // An incomplete bundle is requested again, and the command never overwrites a file.
      .replace(/^pgswarm report .* -o (\S+)/, 'rm -f $1; $&')
      .replace(/^(pgswarm completion .*) > .*/, '$1');
    const env = {
      ...process.env,
      DOCKER_HOST: await this.#deployment.manager(),
      LINE: ASKS.test(typed) ? `${typed} --yes` : typed,
    };
    const once = FOLLOWS.test(line) ? 'timeout 2 bash -c "$LINE"' : 'eval "$LINE"';
    const cwd = line.startsWith('npm ') ? ROOT : dirname(this.#pair);
    const { code, stdout, stderr } = await waitFor(
      'temporary errors to clear',
      180_000,
      async () => {
        const result = await attempt(['bash', '-c', `${SHELL} ${once}`], { env, cwd });
        return TEMPORARY_ERRORS.test(result.stderr) ? undefined : result;
      },
    );
    const refusal = code === 1 ? REFUSALS[line] : undefined;
    if (refusal !== undefined) expect(stderr).to.match(refusal);
    else {
      expect(code, `${typed}: ${stderr}${stdout}`).to.equal(
        FOLLOWS.test(line) ? ENDED_BY_TIMEOUT : 0,
      );
    }
    return stdout;
  }

  /** Creates recovery targets and a cluster file that restores to one of them. */
  async createRecoveryTargets(): Promise<void> {
    await this.type(`pgswarm psql ${CLUSTER} --superuser -- -c 'create database shop'`);
    await this.#deployment.sql(CLUSTER, 'create table coupons (id int)');
    const write = 'insert into marks values (1) returning pg_current_xact_id()';
    this.known.xid = await this.#deployment.sql(CLUSTER, write);
    this.known.moment = new Date().toISOString();
    const { primary } = await this.#deployment.ready(CLUSTER);
    const point = "select pg_create_restore_point('before-migration')";
    await this.#deployment.asSuperuser(CLUSTER, primary!, point);
    await this.#deployment.sql(CLUSTER, write);
    await this.#deployment.sql(CLUSTER, 'drop table coupons');
    const text = readFileSync(join(ROOT, RESTORED), 'utf8');
    const there = text.replace(/time: .*/, `time: ${this.known.moment}`);
    this.#restored = this.#deployment.file('restored.yaml', there);
  }
}
