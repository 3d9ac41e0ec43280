import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { findOutdatedObjects } from '../../src/adapters/postgres/outdated-objects';
import { buildCopiedColumnsSql } from '../../src/adapters/postgres/outdated-objects-sql';
import { errorMessage } from '../../src/core/base/errors';
import { rejectUnsupportedObjects } from '../../src/instance/major-upgrade/databases';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const OBSTACLES = [
  [
    'subscription feed',
    "create subscription feed connection '' publication feed with (connect = false, slot_name = none)",
    'drop subscription feed',
  ],
  [
    'logical replication slot audit',
    "select pg_create_logical_replication_slot('audit', 'pgoutput')",
    "select pg_drop_replication_slot('audit')",
  ],
  [
    'index public.item_pkey in database app',
    `create table item (name text collate "de-x-icu" primary key);
     update pg_collation set collversion = '1.2' where collname in ('de-x-icu', 'fr-x-icu')`,
    'reindex table item; alter collation "de-x-icu" refresh version',
  ],
] as const;

describe('the check before a major upgrade', () => {
  let server: BareServer | undefined;

  const check = async (): Promise<string> =>
    await rejectUnsupportedObjects(server!.address).then(() => 'accepted', errorMessage);

  before(async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    server = await BareServer.create(binDirectory);
    const settings = '\nwal_level = logical\n';
    appendFileSync(join(server.directory, 'postgresql.conf'), settings);
    await server.start();
    server.sql('create database app');
  });

  after(async () => {
    await server?.quiet();
    await server?.gone();
    server?.remove();
  });

  it('finds the indexes and columns whose values a new version may compute differently', async () => {
    server!.sql('create database texts');
    server!.sql(
      `create extension citext; create extension pgcrypto; create extension unaccent;
       create function words(text) returns text[] immutable language plpgsql
         as 'begin return tsvector_to_array(to_tsvector(''german'', $1)); end';
       create table t (n int, body text, mail citext, span int4range, saved tsquery,
         stems text[] generated always as (words(body)) stored, twice int generated always as (n * 2) stored);
       create index wrapped on t using gin (words(body)); create index lowered on t (md5(lower(body)));
       create index partial on t (n) where body ilike 'a%'; create index mail on t (mail);
       create index pattern on t (substring(body from '\\w+')); create index lexed on t (ts_lexize('simple', body));
       create table list (mails citext[] constraint listed unique); create materialized view bare as select unaccent(body) from t;
       create view inside as select unaccent(body) from t; create view outside as table inside;
       create materialized view nested as table outside; create domain worded as text check (words(value) <> '{}');
       create materialized view matched as select from t where body @@ 'word'::text;
       create materialized view summed as select sum(n), max(body) from t;
       create table parted (body text check (words(body) <> '{}'), code text check (code ~ '^a')) partition by hash (upper(body));
       create index plain on t (substring(body, 2), body, lower(span), length(body), digest(body, 'md5'))`,
      'texts',
    );
    const files = server!.sql(
      'select relfilenode from pg_class where relnamespace = 2200',
      'texts',
    );
    const fileNumbers = files.trim().split('\n').map(Number);
    const find = async (from: number): Promise<readonly string[]> => {
      const carried = { from, to: from + 1, fileNumbers, nextOid: 2 ** 31 };
      let all: readonly string[] = [];
      const { indexes } = await findOutdatedObjects(
        server!.address,
        carried,
        undefined,
        (names) => (all = names),
      );
      return [
        `${indexes.count} indexes`,
        ...all.map((name) => name.replace(/texts: |public\./g, '')),
      ];
    };
    const stored = [
      'constraint parted_body_check of parted',
      'constraint worded_check of domain worded',
      'materialized view bare',
      'materialized view matched',
      'materialized view nested',
      't.saved',
      't.stems',
    ];
    expect(await find(17)).to.have.members(['7 indexes', ...stored, 'the partition key of parted']);
    expect(await find(16)).to.have.members(['2 indexes', ...stored]);
    expect(server!.sql(buildCopiedColumnsSql(17, 18), 'texts').trim()).to.match(
      /^(public\.)?t\.saved$/,
    );
    expect(server!.sql(buildCopiedColumnsSql(18, 18), 'texts').trim()).to.equal('');
    server!.sql('drop extension unaccent cascade', 'texts');
    expect(await find(16)).to.eql(['0 indexes']);
  });

  for (const [name, create, drop] of OBSTACLES) {
    it(`refuses ${name} until it is dropped or repaired`, async () => {
      server!.sql(create, 'app');
      expect(await check()).to.include(name);
      server!.sql(drop, 'app');
      expect(await check()).to.equal('accepted');
    });
  }
});
