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

  async function reconcile(next: ClusterState, shop = SHOP): Promise<RunValues> {
    record = next;
    const settings = {
      owner: 'app',
      database: 'postgres',
      roles: [shop],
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
    server.sql('drop role if exists app_2, shop_2, app, shop');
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
});
