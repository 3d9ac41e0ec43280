import { expect } from 'chai';
import { wrapText } from '../../../../src/cli/text/output';
import { buildAssignment } from '../../../../src/core/reconcile/assignment';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { describeMissingDatabase } from '../../../../src/core/databases/declared-messages';
import { describeDeclaringCluster } from '../../../../src/core/databases/declared-record';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { running, spec } from '../../../support/world';

describe('the message about a missing database', () => {
  const shop = { name: 'Shop', owner: 'web', connectionLimit: -1, extensions: [], locale: 'C' };

  it('has commands that the status does not wrap', () => {
    const message = describeMissingDatabase(
      { name: 'Shop', dropLsn: '0/30' },
      spec({ databases: [shop] }),
    );
    expect(message).to.include('Unlogged tables are recovered empty');
    expect(wrapText(message, 2).match(/`.*`/g)).to.deep.equal([
      '`pgswarm dump orders --database Shop --lsn 0/30 --exclusive --accept-data-loss --format custom | pgswarm load orders - --database Shop`',
      `\`pgswarm psql orders --superuser -- -d template1 -c 'create database "Shop" owner "web" template template0 locale_provider libc locale '\\''C'\\'''\``,
    ]);
  });

  it('names the databases that inherited data has', () => {
    const existing = { count: 1, names: ['shop (owner web)'] };
    expect(describeMissingDatabase({ name: 'app', existing }, spec())).to.include(
      'has no database app. It has shop (owner web). Set spec.postgres.database',
    );
  });
});

describe('the cluster that declares roles and databases', () => {
  const describeCluster = (changes: Partial<Spec>): unknown => {
    const situation = running(changes);
    const view = buildClusterView(situation, { ...situation.state!, incarnation: 'second' });
    return describeDeclaringCluster(buildAssignment(view, view.servers[0]!));
  };

  it('differs from an earlier cluster with the same identity', () =>
    expect(describeCluster({})).to.include({ id: 'second', hasInheritedData: false }));

  it('expects imported data to contain its database', () => {
    const bootstrap = { import: { secret: 'source', follow: false, jobs: 1 } };
    expect(describeCluster({ bootstrap })).to.include({ hasInheritedData: true });
  });
});
