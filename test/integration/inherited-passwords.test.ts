/** Runs the primary's role reconciliation on data that another cluster record wrote. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { createLogger } from 'winston';
import { deriveRolePassword } from '../../src/adapters/keys';
import { verifierMatchesPassword } from '../../src/adapters/postgres/scram';
import {
  buildPasswordSettings,
  recordInheritedLogins,
} from '../../src/core/reconcile/transitions/inherited-passwords';
import { selectLaterRotations } from '../../src/core/databases/logins';
import { type RoleSpec } from '../../src/core/model/spec/spec';
import { createInitialClusterState, type ClusterState } from '../../src/core/model/state';
import {
  recordPasswordRotation,
  revokeAllPreviousPasswords,
} from '../../src/core/reconcile/transitions/credentials';
import { ClusterKeys } from '../../src/instance/cluster-keys';
import { RunState, type RunValues } from '../../src/instance/run-state';
import {
  DeclaredObjectsReconciler,
  type DeclaredObjectsReconcilerOptions,
} from '../../src/instance/postgres/declared-objects-reconciler';
import { reconcileRoles } from '../../src/instance/postgres/roles';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const ROLES = ['app', 'shop'];
const SHOP: RoleSpec = {
  name: 'shop',
  password: 'generated',
  connectionLimit: -1,
  memberOf: [],
  settings: {},
};
const FRESH = createInitialClusterState('orders', 'uid', 1);

describe('passwords in existing data', () => {
  const binDirectory = findBinDirectory();
  let server: BareServer;
  let secretsDirectory: string;
  let record: ClusterState;
  let key: string;
  let owner: string;

  async function reconcile(next: ClusterState, shop = SHOP): Promise<RunValues> {
    record = next;
    const settings = {
      owner,
      database: 'postgres',
      roles: owner === shop.name ? [] : [shop],
      ...buildPasswordSettings(record),
    };
    const values = { assignment: { settings } };
    const options = {
      machine: server.address,
      environment: { secretsDirectory },
      state: { values, run: new RunState(() => undefined) },
      postgres: { report: { state: 'primary' } },
      log: createLogger({ silent: true }),
    } as unknown as DeclaredObjectsReconcilerOptions;
    const secrets = new ClusterKeys(
      { control: Buffer.from(key), replication: key, owner: key },
      null,
    );
    await reconcileRoles({ ...options, secrets });
    await new DeclaredObjectsReconciler({ ...options, secrets }).run();
    expect(options.state.run.values.declared?.problem ?? null).to.equal(null);
    return options.state.run.values;
  }

  const rotate = () => reconcile(ROLES.reduce(recordPasswordRotation, record));
  const finish = () => reconcile(revokeAllPreviousPasswords(record));
  async function adopt(newKey: string, saved = FRESH): Promise<RunValues> {
    key = newKey;
    const { loginsInData } = await reconcile({ ...saved, inheritedPasswords: 'pending' });
    return await reconcile(recordInheritedLogins(record, loginsInData!));
  }

  /** Compares all valid passwords, each written as its key and its rotation number. */
  function expectValid(...expected: readonly string[]): void {
    for (const role of ROLES) {
      const verifiers = [role, `${role}_2`].map(verifierOf);
      const valid = ['old', 'new'].flatMap((each) =>
        [0, 1, 2, 3].flatMap((number) => {
          const password =
            role === 'app' && number === 0
              ? each
              : deriveRolePassword(Buffer.from(each), role, number);
          return verifierMatchesPassword(verifiers[number % 2]!, password)
            ? [`${each} ${number}`]
            : [];
        }),
      );
      expect(valid, role).to.deep.equal(expected);
    }
  }
  const verifierOf = (role: string): string =>
    server.sql(`select rolpassword from pg_authid where rolname = '${role}' and rolcanlogin`);

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    secretsDirectory = mkdtempSync(join(tmpdir(), 'pgswarm-secrets-'));
    server = await BareServer.create(binDirectory);
    await server.start();
  });

  after(async () => {
    if (binDirectory === null || runAs() === null) return;
    await server.quiet();
    await server.gone();
    server.remove();
    rmSync(secretsDirectory, { recursive: true });
  });

  beforeEach(async () => {
    server.sql('drop role if exists app_2, shop_2, web_2, app, shop, web, third');
    if (verifierOf('pgswarm_replication') !== '') {
      server.sql('drop owned by pgswarm_replication; drop role pgswarm_replication');
    }
    owner = 'app';
    key = 'old';
    await reconcile(FRESH);
  });

  for (const hasDigest of [true, false]) {
    it(`survive the loss of the key${hasDigest ? '' : ' in data from 0.1.0'}`, async () => {
      if (!hasDigest) server.sql('alter role pgswarm_replication reset all');
      const { isPasswordChanged, declared } = await adopt('new');
      expectValid('old 0');
      expect([isPasswordChanged, declared?.passwordsChanged]).to.deep.equal([true, ['shop']]);
      expect((await rotate()).declared?.passwordsChanged).to.deep.equal([]);
      expectValid('old 0', 'new 1');
      await finish();
      expectValid('new 1');
    });
  }

  it('can be rotated again after the key is lost', async () => {
    await rotate();
    await finish();
    expect((await adopt('new')).declared?.passwordsChanged).to.have.members(ROLES);
    expectValid('old 1');
    await rotate();
    expectValid('old 1', 'new 2');
    await finish();
    expectValid('new 2');
  });

  it('take precedence over the rotations in an outdated recovery file', async () => {
    await rotate();
    const saved = record;
    for (const step of [finish, rotate, finish, rotate]) await step();
    expect((await adopt('old', saved)).declared?.passwordsChanged).to.deep.equal([]);
    expectValid('old 2', 'old 3');
    await finish();
    expectValid('old 3');
  });

  it('are revoked even if 0.2.0 set a password on a disabled login', async () => {
    await rotate();
    await finish();
    server.sql("alter role app password 'new'");
    await adopt('new');
    expect(verifierMatchesPassword(verifierOf('app'), 'new')).to.equal(true);
    await finish();
    expectValid('old 1');
  });

  it('are all replaced by a rotation in a copy of another cluster', async () => {
    await rotate();
    await finish();
    key = 'new';
    await reconcile(FRESH);
    await rotate();
    await finish();
    expectValid('new 1');
  });

  it('change when passwordSecret is added and removed', async () => {
    await adopt('old');
    writeFileSync(join(secretsDirectory, 'password.shop'), 'from a secret');
    await reconcile(record, { ...SHOP, passwordSecret: 'shop' });
    expect(verifierMatchesPassword(verifierOf('shop'), 'from a secret')).to.equal(true);
    await reconcile(record);
    expectValid('old 0');
  });

  describe('after a change of the owner', () => {
    const derived = (role: string, from = 'old', number = 0): string =>
      deriveRolePassword(Buffer.from(from), role, number);
    function expectPasswords(expected: Readonly<Record<string, string>>): void {
      for (const [role, password] of Object.entries(expected)) {
        expect(verifierMatchesPassword(verifierOf(role), password), role).to.equal(true);
      }
    }
    async function changeOwner(name: string): Promise<RunValues> {
      owner = name;
      const { loginsInData } = await reconcile(record);
      const later = selectLaterRotations(loginsInData ?? {}, record.logins ?? {});
      return await reconcile({ ...record, logins: { ...record.logins, ...later } });
    }

    it('differ for every owner, and stay valid when the owner is changed back', async () => {
      for (const name of ['web', 'third', 'shop', 'app', 'web']) {
        const { isPasswordChanged, declared } = await changeOwner(name);
        expect([isPasswordChanged, declared?.passwordsChanged], name).to.deep.equal([false, []]);
      }
      expectPasswords({
        app: 'old',
        web: derived('web'),
        third: derived('third'),
        shop: derived('shop'),
      });
      expect(record.logins).to.have.keys('web', 'third', 'shop');
    });

    it('are reported as unknown while an operator of 0.5.0 does not record them', async () => {
      owner = 'web';
      await reconcile(record);
      expect((await reconcile(record)).isPasswordChanged).to.equal(true);
      expectPasswords({ app: 'old', web: derived('web') });
    });

    it('stay valid if 0.5.0 gave both owners the same one', async () => {
      server.sql(
        "alter role pgswarm_replication reset pgswarm.first_owner; create role web login password 'old'",
      );
      for (const name of ['web', 'app', 'third']) await changeOwner(name);
      expectPasswords({ app: 'old', web: 'old', third: derived('third') });
    });

    it('do not revive the revoked password of the first owner', async () => {
      await rotate();
      await finish();
      await changeOwner('web');
      expectPasswords({ web: derived('web') });
    });

    it('stay as a user set them, even if the former owner was rotated', async () => {
      await rotate();
      server.sql("create role web login password 'mine'");
      expect((await changeOwner('web')).isPasswordChanged).to.equal(true);
      expectPasswords({ web: 'mine' });
    });

    it('can be rotated', async () => {
      await changeOwner('web');
      await reconcile(recordPasswordRotation(record, 'web'));
      expectPasswords({ web: derived('web'), web_2: derived('web', 'old', 1) });
      await finish();
      expect(verifierOf('web')).to.equal('');
    });

    it('ignore an unrelated role with the name of the second login', async () => {
      server.sql("create role web_2 login password 'mine'");
      await changeOwner('web');
      expectPasswords({ web: derived('web'), web_2: 'mine' });
    });

    for (const [what, newKey, hasFile, isKnown] of [
      ['with a recovery file', 'old', true, true],
      ['with the same keys', 'old', false, true],
      ['with new keys', 'new', false, false],
    ] as const) {
      it(`stay valid if the cluster is recreated ${what}`, async () => {
        await changeOwner('web');
        const { isPasswordChanged } = await adopt(newKey, hasFile ? record : FRESH);
        expect([!isPasswordChanged, record.logins?.['web'] !== undefined]).to.deep.equal([
          isKnown,
          isKnown,
        ]);
        await changeOwner('third');
        expectPasswords({ app: 'old', web: derived('web'), third: derived('third', newKey) });
      });
    }

    it('are replaced in a copy', async () => {
      await changeOwner('web');
      key = 'new';
      expect((await reconcile(FRESH)).isPasswordChanged).to.equal(false);
      await changeOwner('third');
      expectPasswords({ web: 'new', third: derived('third', 'new') });
    });

    it('return with an owner that was dropped', async () => {
      await changeOwner('web');
      server.sql('drop role app, web');
      for (const name of ['web', 'app']) await changeOwner(name);
      expectPasswords({ app: 'old', web: derived('web') });
    });
  });
});
