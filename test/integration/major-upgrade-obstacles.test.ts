import { appendFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { errorMessage } from '../../src/core/errors';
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

  for (const [name, create, drop] of OBSTACLES) {
    it(`refuses ${name} until it is dropped or repaired`, async () => {
      server!.sql(create, 'app');
      expect(await check()).to.include(name);
      server!.sql(drop, 'app');
      expect(await check()).to.equal('accepted');
    });
  }
});
