/** A local cluster with a client that writes continuously and remembers its acknowledged rows. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect } from 'chai';
import { archiveVolumeName, dataVolumeName } from '../../../src/core/base/names';
import { isClusterRunningAsDeclared } from '../../../src/core/reporting/status';
import { eventually } from '../../support/eventually';
import { document, Life, type Wanted } from '../life';
import { CLUSTER, type Place } from '../place/place';

const SCHEMA = `
create extension pg_trgm;
create table orders (id int primary key, version int not null, note text not null);
create index on orders using gin (note gin_trgm_ops);
create table items as select n, md5(n::text) as hash from generate_series(1, 20000) n;
select lo_from_bytea(4711, 'contents')`;

const FINGERPRINT = `
select (select md5(string_agg(hash, '' order by n)) from items)
       || encode(lo_get(4711), 'escape') as fingerprint`;

const WRITE_INTERVAL_MS = 50;

export const patiently = <T>(attempt: () => T | Promise<T>): Promise<T> =>
  eventually(async () => await attempt());

export class UpgradeLife extends Life {
  /** The major version that acknowledged each row, by ID. */
  readonly acknowledged = new Map<number, number>();
  #nextId = 1;
  #writing: Promise<void> | null = null;
  #isWriting = false;
  #fingerprint = '';

  constructor(place: Place, wanted: Wanted, print: (line: string) => void = console.log) {
    const model = { fresh: 0, contents: {}, prepared: {}, points: [], restored: null };
    const startedMs = performance.now();
    super(place, { model: { ...model, published: {} }, wanted }, (text) =>
      print(`${((performance.now() - startedMs) / 1000).toFixed(1).padStart(6)}  ${text}`),
    );
  }

  async create(): Promise<void> {
    await this.apply({ primary: 'pg1' });
    await this.sql('app', SCHEMA);
    this.#fingerprint = String((await this.sql('app', FINGERPRINT))[0]!['fingerprint']);
  }

  /** Declares a later version, and waits for the rehearsal. */
  async declare(wait = '--wait=240', version = 18): Promise<void> {
    const more = { ...this.wanted.more, image: 'pgswarm:both' };
    this.wanted = { ...this.wanted, version, more };
    this.say(`pgswarm apply: version ${version}`);
    const { code, text } = await this.place.apply(document(this.wanted), wait);
    expect(code, text).to.equal(0);
    expect(text).to.include('in a rehearsal');
  }

  /** Returns the output of `pgswarm plan` on one line. */
  async plan(changes: Partial<Wanted>): Promise<string> {
    const file = join(this.place.root, 'planned.yaml');
    writeFileSync(file, JSON.stringify(document({ ...this.wanted, ...changes })));
    const text = await this.type('plan', '-f', file);
    this.say(text);
    return text.replaceAll(/\s+/g, ' ');
  }

  async majorUpgrade(...options: readonly string[]): Promise<string> {
    return await this.type('major-upgrade', CLUSTER, '--yes', '--wait', '240', ...options);
  }

  startWriting(): void {
    this.#isWriting = true;
    this.#writing = (async () => {
      while (this.#isWriting) {
        // A write that fails is not acknowledged, so its row may or may not exist.
        await this.write().catch(() => undefined);
        await pause(WRITE_INTERVAL_MS);
      }
    })();
  }

  async stopWriting(): Promise<void> {
    this.#isWriting = false;
    await this.#writing;
  }

  async write(): Promise<void> {
    const id = this.#nextId++;
    const version = "current_setting('server_version_num')::int / 10000";
    const insert = `insert into orders values (${id}, ${version}, 'order ${id}') returning version`;
    const [row] = await this.place.probes.query(this.primary, 'app', insert);
    this.acknowledged.set(id, Number(row!['version']));
  }

  /** Forgets the rows that an undo has discarded. */
  forgetVersion18(): void {
    for (const [id, version] of this.acknowledged) if (version === 18) this.acknowledged.delete(id);
  }

  /** Waits until all servers run `version`, and compares their rows with the acknowledged ones. */
  async expectData(version: number): Promise<void> {
    await this.stopWriting();
    await this.until(
      `every server to run PostgreSQL ${version}`,
      (status) =>
        isClusterRunningAsDeclared(status) &&
        status.servers.every(
          ({ postgresVersion }) => parseInt(postgresVersion ?? '', 10) === version,
        ),
    );
    await patiently(async () => await this.write());
    const last = `select id from orders where id = ${[...this.acknowledged.keys()].at(-1)}`;
    for (const server of this.wanted.servers) {
      // A server that has replayed the last row must have all earlier rows.
      await patiently(async () => {
        expect(await this.place.sessions.query(server, 'app', last)).to.have.length(1);
      });
      await this.expectRows(this.place, server, version);
    }
  }

  async expectRows({ sessions }: Place, server: string, version: number): Promise<void> {
    const rows = await sessions.query(server, 'app', 'select id, version, note from orders');
    const found = new Map(rows.map((row) => [row['id'], [row['version'], row['note']].join()]));
    const expected = [...this.acknowledged].filter(([, writer]) => writer <= version);
    const missing = expected.filter(([id, writer]) => found.get(id) !== `${writer},order ${id}`);
    expect(missing, `rows missing on ${server}`).to.deep.equal([]);
    expect(rows.filter((row) => Number(row['version']) > version)).to.deep.equal([]);
    const [other] = await sessions.query(server, 'app', FINGERPRINT);
    expect(other!['fingerprint']).to.equal(this.#fingerprint);
  }

  hasFile(server: string, path: string): boolean {
    return existsSync(join(this.place.swarm.volume(dataVolumeName(CLUSTER, server)), path));
  }

  hasRewound(server: string): boolean {
    const log = readFileSync(join(this.place.root, 'logs', server), 'utf8');
    return /"action":"(rewind|reclone)"/.test(log);
  }

  /** Lists the system identifiers in a server's archive. */
  archivedSystems(server: string): readonly string[] {
    const names = readdirSync(this.place.swarm.volume(archiveVolumeName(CLUSTER, server)));
    return names.filter((name) => /^\d/.test(name));
  }

  offSiteSystems(): readonly string[] {
    const names = [...this.place.bucket.objects.keys()];
    return [...new Set(names.flatMap((name) => /\/(\d{10,})\//.exec(name)?.[1] ?? []))];
  }
}
