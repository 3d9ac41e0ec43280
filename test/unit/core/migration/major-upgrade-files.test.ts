import { expect } from 'chai';
import {
  divideUpgradedEntries,
  listFileNumbers,
  planStandbyLinks,
} from '../../../../src/core/migration/major-upgrade/relation-files';
import { listChangedFeatures } from '../../../../src/core/migration/major-upgrade/release-steps';
import {
  buildUpgradeSessionOptions,
  OLD_SERVER_OPTIONS,
  renderUpgradeSettings,
} from '../../../../src/core/migration/major-upgrade/settings';

describe('the files of an upgraded standby', () => {
  const [OLD, NEW] = ['pg_tblspc/9/PG_17_1/5/16500', 'pg_tblspc/9/PG_18_2/5/16500'];
  const relations = ['base/5/16400', NEW];

  it('come from the primary only if pg_upgrade created them', () => {
    const linked = ['base/5/16400', 'base/5/16400.1', 'base/5/16400_vm', NEW, 'base/5/16600'];
    const copied = [
      'base/5',
      'base/5/1259',
      'base/5/1259_vm',
      'base/5/16600_init',
      'global/pg_control',
    ];
    const entries = [...linked, ...copied, 'base/5/16400_fsm'].map((path) => ({
      path,
      isLinked: linked.includes(path),
    }));
    expect(divideUpgradedEntries(entries)).to.deep.equal({ copied, relations });
    expect(listFileNumbers([...linked, ...copied])).to.deep.equal([16_400, 16_500, 16_600]);
  });

  it("match the primary's, because no worker or trigger runs during pg_upgrade", () => {
    expect(OLD_SERVER_OPTIONS).to.include('-c max_worker_processes=0');
    expect(renderUpgradeSettings({ max_worker_processes: '16' })).to.include(
      "max_worker_processes = '0'",
    );
    expect(buildUpgradeSessionOptions(17)).to.include('-c event_triggers=off');
    expect(buildUpgradeSessionOptions(16)).not.to.include('event_triggers');
  });

  it("are linked with the standby's own forks and segments", () => {
    const same = ['base/5/16400', 'base/5/16400.12', 'base/5/16400_fsm', 'base/5/16400_vm.1'];
    expect(
      planStandbyLinks([...same, OLD, 'base/5/164000', 'base/6/16400', 'base/5/1259'], relations),
    ).to.deep.equal([...same.map((path) => ({ from: path, to: path })), { from: OLD, to: NEW }]);
  });

  it('are not linked if a relation is missing', () => {
    expect(() => planStandbyLinks(['base/5/16400_vm', OLD], relations)).to.throw('base/5/16400');
  });
});

describe('the steps of the release notes', () => {
  it('include those of every version after the old one', () => {
    expect(listChangedFeatures(15, 17)).to.deep.equal(['unaccent']);
    expect(listChangedFeatures(15, 18).join()).to.equal(
      'unaccent,unicode,citext,text-search,pg_trgm,ltree',
    );
    expect(listChangedFeatures(18, 19)).to.include.members(['text-search', 'fuzzystrmatch']);
    expect(listChangedFeatures(18, 18)).to.deep.equal([]);
  });
});
