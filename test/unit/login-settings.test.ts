/** Tests that the second login of a password rotation mirrors the settings of its base role. */
import { expect } from 'chai';
import { type ObservedRole } from '../../src/core/postgres/declared';
import { planLoginChange, type LoginRotation } from '../../src/core/postgres/logins';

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
    role('web_2', ['role=web', 'pgswarm.login_of=web', 'pgswarm.login_number=1', ...second]),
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
