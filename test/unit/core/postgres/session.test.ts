import { expect } from 'chai';
import { buildSessionOptions } from '../../../../src/core/postgres/session';

/** Parses options as the server does (postinit.c, `pg_split_opts`). */
const read = (options: string): Readonly<Record<string, string>> =>
  Object.fromEntries(
    options.split(/(?<!\\) ?-c /).flatMap((each) => {
      const [name = '', ...value] = each.replaceAll(/\\(.)/g, '$1').split('=');
      return name === '' ? [] : [[name, value.join('=')]];
    }),
  );

describe("the options of pgswarm's sessions", () => {
  it('are escaped correctly', () => {
    expect(read(buildSessionOptions('superuser', 17))).to.deep.include({
      default_transaction_isolation: 'read committed',
      session_preload_libraries: '',
      event_triggers: 'off',
      transaction_timeout: '0',
    });
  });

  it('omit settings that the version does not support', () => {
    expect(read(buildSessionOptions('superuser', 16))).not.to.have.any.keys(
      'event_triggers',
      'transaction_timeout',
    );
  });

  it('omit superuser-only settings for other roles', () => {
    expect(read(buildSessionOptions('replication', 17))).not.to.have.any.keys(
      'event_triggers',
      'session_preload_libraries',
      'log_statement',
    );
  });

  it('leave output formats to client programs and allow overrides', () => {
    const options = read(buildSessionOptions('program', 17, { statement_timeout: '600000' }));
    expect(options).to.include({ statement_timeout: '600000', role: 'none' });
    expect(options).not.to.have.any.keys('search_path', 'DateStyle', 'TimeZone');
  });
});
