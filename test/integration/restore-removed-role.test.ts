/** Regression: a restore brought back a removed role, which could log in until it was locked again. */
import { expect } from 'chai';
import { type RoleSpec } from '../../src/core/model/spec/spec';
import { eventually } from '../support/eventually';
import { findBinDirectory, runAs } from './support/instance-process';
import { CLOCK, RestoringServer } from './support/restoring-server';

const READER: RoleSpec = {
  name: 'reader',
  password: 'generated',
  memberOf: [],
  connectionLimit: -1,
  settings: {},
};
const CAN_LOGIN = "select rolcanlogin from pg_roles where rolname = 'reader'";

describe('a restore to a time before a role was removed', () => {
  it('locks the role after the inspection and before clients are admitted', async function () {
    const binDirectory = findBinDirectory();
    if (binDirectory === null || runAs() === null) this.skip();
    const server = await RestoringServer.begin(binDirectory, { roles: [READER] });
    try {
      await server.leader.until('pg1', ({ declared }) => declared?.isDone === true);
      await server.backUp();
      const wish = server.wish({ time: await server.pg1.sql(CLOCK) });
      server.settings = {};
      await server.lead();
      await eventually(async () => expect(await server.rows(CAN_LOGIN)).to.equal('f'));
      await server.ask(wish);
      await server.restore(wish);
      expect(await server.rows(CAN_LOGIN)).to.equal('t');
      // This suspends the reconciler, which would otherwise lock the role a moment later.
      server.settings = { inheritedPasswords: 'pending' };
      await server.accept(wish);
      expect(await server.rows(CAN_LOGIN)).to.equal('f');
    } finally {
      await server.end();
    }
  });
});
