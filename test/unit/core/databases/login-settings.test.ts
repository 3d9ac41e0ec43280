/** Tests that the second login of a password rotation mirrors the settings of its base role. */
import { expect } from 'chai';
import { type ObservedRole } from '../../../../src/core/databases/declared';
import { planLoginChange } from '../../../../src/core/databases/logins';
import { type LoginRotation } from '../../../../src/core/postgres/types';

const IDENTITY = ['role=web', 'pgswarm.login_of=web', 'pgswarm.login_number=1'];
const OWN = [...IDENTITY, 'pgswarm.login_blocked=off'];

const role = (name: string, settings: readonly string[]): ObservedRole => ({
  name,
  canLogin: true,
  connectionLimit: -1,
  memberOf: [],
  settings,
});

function statementsFor(
  login: LoginRotation,
  base: readonly string[],
  second: readonly string[],
): readonly string[] {
  const observed = [
    role('web', ['pgswarm.login_number=2', ...base]),
    role('web_2', [...OWN, ...second]),
  ];
  return planLoginChange('web', login, { observed, verifier: () => 'unused' }).statements;
}

for (const [title, login] of Object.entries({
  'the current login': { number: 1, isOverlapping: true },
  'the previous login that is still valid': { number: 2, isOverlapping: true },
})) {
  describe(`the settings of web_2 as ${title}`, () => {
    it('follow removals and changes on the base role', () => {
      const stale = ['work_mem=4MB', 'synchronous_commit=off', 'app.tenant=1'];
      expect(statementsFor(login, ['work_mem=8MB'], stale)).to.deep.equal([
        'alter role "web_2" reset "synchronous_commit"',
        'alter role "web_2" reset "app"."tenant"',
        `alter role "web_2" set "work_mem" = '8MB'`,
      ]);
    });

    it('are unchanged if they match the base role', () => {
      expect(statementsFor(login, ['TimeZone=UTC'], ['TimeZone=UTC'])).to.deep.equal([]);
    });
  });
}

describe('the second login', () => {
  const plan = (base: Partial<ObservedRole>, second: Partial<ObservedRole>): readonly string[] => {
    const observed = [
      { ...role('web', []), ...base },
      { ...role('web_2', OWN), ...second },
    ];
    const login = { number: 1, isOverlapping: true };
    return planLoginChange('web', login, { observed, verifier: () => 'unused' }).statements;
  };

  it("follows the base role's settings for individual databases", () => {
    const base = { databaseSettings: { shop: ['search_path=s, public'] } };
    expect(plan(base, { databaseSettings: { old: ['jit=off'] } })).to.deep.equal([
      `alter role "web_2" in database "shop" set "search_path" = 's', 'public'`,
      'alter role "web_2" in database "old" reset "jit"',
    ]);
    expect(plan(base, base)).to.deep.equal([]);
  });

  it("follows the base role's NOLOGIN, but stays disabled if a user disabled it directly", () => {
    expect(plan({ canLogin: false }, {})[0]).to.equal('alter role "web_2" nologin');
    const blocked = { canLogin: false, settings: [...IDENTITY, 'pgswarm.login_blocked=on'] };
    expect(plan({ canLogin: false }, blocked)).to.deep.equal([]);
    expect(plan({}, blocked)[0]).to.equal('alter role "web_2" login');
    expect(plan({}, { canLogin: false })).to.deep.equal([]);
  });

  it('stays enabled if its base role was set to NOLOGIN under an earlier release', () => {
    expect(plan({ canLogin: false }, { settings: IDENTITY })).to.deep.equal([]);
    expect(plan({}, { settings: IDENTITY })).to.deep.equal([
      `alter role "web_2" set "pgswarm"."login_blocked" = 'off'`,
    ]);
  });
});
