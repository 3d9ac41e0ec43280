import { expect } from 'chai';
import { hasKnownLanguage, isSameLocale } from '../../../../src/core/databases/locales';

describe('locales', () => {
  for (const [declared, stored, isSame] of [
    ['en_US.UTF-8', 'en-US', true],
    ['en_US.UTF-8', 'en_US.utf8', true],
    ['en-US', 'en_US.UTF-8', true],
    ['POSIX', 'C', true],
    ['posix', 'en-US-u-va-posix', true],
    ['C.utf8', 'C.UTF-8', true],
    ['root', 'und', true],
    ['sr_RS@latin', 'sr-RS-latin', true],
    ['ca_ES.UTF-8@valencia', 'ca-ES-valencia', true],
    ['de_DE@euro', 'de_DE@euro', true],
    ['iw_IL', 'he-IL', true],
    ['de@collation=phonebook', 'de-u-co-phonebk', true],
    ['en-u-ks-level2-kn-true', 'en-u-kn-ks-level2', true],
    ['en_GB.UTF-8', 'en-US', false],
    ['C', 'C.UTF-8', false],
    ['de', 'de-u-co-phonebk', false],
    ['de@collation=phonebook', 'de', false],
    ['de-u-co-trad', 'de-u-co-phonebk', false],
  ] as const) {
    it(`treats ${declared} as ${isSame ? 'the same as' : 'different from'} ${stored}`, () => {
      expect(isSameLocale(declared, stored)).to.equal(isSame);
    });
  }

  it('recognizes the languages of ICU', () => {
    const known = [
      'en_US.UTF-8',
      'de',
      'zh_Hans_CN',
      'und-x-icu',
      'root',
      'de@collation=phonebook',
    ];
    const unknown = ['english', 'UTF-8', 'utf8', 'default', 'unicode', 'xx_YY', 'pg_c_utf8'];
    expect([...known, ...unknown].filter(hasKnownLanguage)).to.deep.equal(known);
  });
});
