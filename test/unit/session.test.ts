import { expect } from 'chai';
import { sessionOptions } from '../../src/core/postgres/session';

/** Parses options as the server does (postinit.c, `pg_split_opts`). */
const read = (options: string): Readonly<Record<string, string>> =>
  Object.fromEntries(
    options.split(/(?<!\\) ?-c /).flatMap((each) => {
      const [name = '', ...value] = each.replaceAll(/\\(.)/g, '$1').split('=');
      return name === '' ? [] : [[name, value.join('=')]];
    }),
  );

describe("the options of pgswarm's sessions", () => {
  it('are read as they are meant', () => {
    expect(read(sessionOptions('superuser', 17))).to.deep.include({
      default_transaction_isolation: 'read committed',
      session_preload_libraries: '',
      event_triggers: 'off',
      transaction_timeout: '0',
    });
  });

  it('have nothing that an earlier version does not know', () => {
    expect(read(sessionOptions('superuser', 16))).not.to.have.any.keys(
      'event_triggers',
      'transaction_timeout',
    );
  });

  it('have nothing that only a superuser may ask for, where another role does', () => {
    expect(read(sessionOptions('replication', 17))).not.to.have.any.keys(
      'event_triggers',
      'session_preload_libraries',
      'log_statement',
    );
  });

  it('leave programs how values are written, and take what is asked for on top', () => {
    const options = read(sessionOptions('program', 17, { statement_timeout: '600000' }));
    expect(options).to.include({ statement_timeout: '600000', role: 'none' });
    expect(options).not.to.have.any.keys('search_path', 'DateStyle', 'TimeZone');
  });
});
