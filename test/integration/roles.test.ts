/**
 * Tests whether pgswarm or the user controls the owner's password after key changes and restores.
 */
import { expect } from 'chai';
import { LocalConnection } from '../../src/adapters/postgres/local-connection';
import { ensureRoles } from '../../src/adapters/postgres/roles';
import { verifierMatchesPassword } from '../../src/adapters/postgres/scram';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const HERE = { replication: 'replication here', owner: 'owner here', laterOwner: 'later here' };
/** The passwords after a root key rotation, or in a cluster restored from a backup. */
const ELSEWHERE = {
  replication: 'replication elsewhere',
  owner: 'owner elsewhere',
  laterOwner: 'later elsewhere',
};
const SET_BY_USER = "alter role app password 'a user''s'";
/** Simulates an older version that did not record which password it had set. */
const EARLIER = 'alter role pgswarm_replication reset all';

interface Story {
  readonly what: string;
  readonly then: readonly string[];
  readonly passwords: typeof HERE;
  readonly owner: string;
}

const STORIES: readonly Story[] = [
  { what: 'is set once', then: [], passwords: HERE, owner: HERE.owner },
  {
    what: 'is updated after a key change',
    then: [],
    passwords: ELSEWHERE,
    owner: ELSEWHERE.owner,
  },
  { what: 'is kept if a user set it', then: [SET_BY_USER], passwords: HERE, owner: "a user's" },
  {
    what: 'is kept after a key change if a user set it',
    then: [SET_BY_USER],
    passwords: ELSEWHERE,
    owner: "a user's",
  },
  {
    what: 'is kept if a user set it under an older version',
    then: [EARLIER, SET_BY_USER],
    passwords: HERE,
    owner: "a user's",
  },
  {
    what: 'is kept if a user set it and also changed the replication password',
    then: [SET_BY_USER, "alter role pgswarm_replication password 'forgotten'"],
    passwords: HERE,
    owner: "a user's",
  },
  {
    what: "is updated in a cluster restored from an older version's data",
    then: [EARLIER],
    passwords: ELSEWHERE,
    owner: ELSEWHERE.owner,
  },
];

describe("the owner's password", () => {
  const binDirectory = findBinDirectory();
  let server: BareServer;
  let connection: LocalConnection;

  const passwordOf = (role: string): string =>
    server.sql(`select rolpassword from pg_authid where rolname = '${role}'`);
  const ensure = async (passwords: typeof HERE): Promise<boolean> => {
    const wanted = { owner: 'app', database: 'app', passwords };
    return (await ensureRoles(connection, wanted)).isPasswordChanged;
  };

  before(async function () {
    if (binDirectory === null || runAs() === null) {
      console.log('    skipped: needs PostgreSQL under /usr/lib/postgresql and the user postgres');
      this.skip();
    }
    server = await BareServer.create(binDirectory);
    await server.start();
    connection = new LocalConnection(server.address);
  });

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    connection.close();
    await server.quiet();
    await server.gone();
    server.remove();
  });

  beforeEach(() => {
    server.sql('drop database if exists app');
    server.sql('drop role if exists app');
    if (passwordOf('pgswarm_replication') === '') return;
    server.sql('drop owned by pgswarm_replication; drop role pgswarm_replication');
  });

  for (const { what, then, passwords, owner } of STORIES) {
    it(what, async () => {
      await ensure(HERE);
      for (const text of then) server.sql(text);
      expect(await ensure(passwords)).to.equal(owner === "a user's");
      expect(verifierMatchesPassword(passwordOf('app'), owner), 'the password').to.equal(true);
      expect(
        verifierMatchesPassword(passwordOf('pgswarm_replication'), passwords.replication),
      ).to.equal(true);
      const before = server.sql('select pg_snapshot_xmax(pg_current_snapshot())');
      await ensure(passwords);
      expect(
        server.sql('select pg_snapshot_xmax(pg_current_snapshot())'),
        'writes nothing',
      ).to.equal(before);
    });
  }

  it('does not restore LOGIN after a user has revoked it', async () => {
    await ensure(HERE);
    server.sql('alter role app nologin');
    await ensure(HERE);
    await ensure(ELSEWHERE);
    expect(server.sql("select rolcanlogin from pg_roles where rolname = 'app'")).to.equal('f');
  });
});
