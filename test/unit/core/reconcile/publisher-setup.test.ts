import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { buildRolePrivilegeStatements } from '../../../../src/core/databases/declared';
import { type RoleSpec } from '../../../../src/core/model/spec/spec';
import { running, withReport } from '../../../support/world';

describe('a publisher', () => {
  const role: RoleSpec = {
    name: 'copy',
    connectionLimit: -1,
    memberOf: [],
    settings: {},
    password: 'none',
  };
  const changes = (wanted: RoleSpec, given: object, canBypassRls: boolean): string =>
    buildRolePrivilegeStatements(wanted, {
      name: 'copy',
      canLogin: true,
      connectionLimit: -1,
      memberOf: [],
      settings: [`pgswarm.given=${JSON.stringify(given)}`],
      canReplicate: true,
      canBypassRls,
    }).join('; ');

  it('grants BYPASSRLS to an existing replication role', () => {
    expect(changes({ ...role, replication: true }, { replication: true }, false))
      .to.include('alter role "copy" bypassrls')
      .and.to.include('"bypassrls":true');
  });

  it('revokes BYPASSRLS only if pgswarm granted it', () => {
    expect(changes(role, { bypassrls: true }, true)).to.include('nobypassrls');
    expect(changes(role, { replication: true }, true)).not.to.include('nobypassrls');
  });

  it('reports published tables without a replica identity', () => {
    const withoutIdentity = { count: 1, names: ['app.public.notes'] };
    const logical = { isDone: true, problem: null, subscriptions: [], withoutIdentity };
    expect(decide(withReport(running(), 'pg1', { logical })).because).to.include(
      'without a replica identity: app.public.notes',
    );
  });
});
