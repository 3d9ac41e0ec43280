/** Query results must not depend on column widths, which differ between PostgreSQL versions. */
import { expect } from 'chai';
import { types } from 'pg';
import { COLUMN_TYPE_PARSERS } from '../../../src/adapters/postgres/column-types';

const { INT2, INT4, INT8, OID, BOOL, JSON: JSON_TYPE, NUMERIC, TIMESTAMPTZ, TEXT } = types.builtins;
type Type = (typeof types.builtins)[keyof typeof types.builtins];

const read = (type: Type, text: string): unknown =>
  (COLUMN_TYPE_PARSERS.getTypeParser(type, 'text') as (text: string) => unknown)(text);

describe('column type parsers', () => {
  for (const [name, type] of Object.entries({ INT2, INT4, INT8, OID })) {
    it(`parse ${name} as a number`, () => expect(read(type, '17')).to.equal(17));
  }

  it('parse FLOAT8 as a number', () => expect(read(types.builtins.FLOAT8, '1.5')).to.equal(1.5));

  it('reject an integer that would lose precision', () => {
    expect(() => read(INT8, '7412345678901234567')).to.throw(/7412345678901234567 is too large/);
  });

  it('parse booleans and JSON, and leave other types as text', () => {
    expect(read(BOOL, 't')).to.equal(true);
    expect(read(BOOL, 'f')).to.equal(false);
    expect(read(JSON_TYPE, '{"a":[1]}')).to.deep.equal({ a: [1] });
    for (const type of [NUMERIC, TIMESTAMPTZ, TEXT]) expect(read(type, '1.10')).to.equal('1.10');
  });
});
