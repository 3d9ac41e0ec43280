import { expect } from 'chai';
import { adviseOnTruncation, selectDroppedTable } from '../../../src/cli/commands/dump';
import { runCli } from '../../../src/cli/main';
import { parseRecoveryTargetOptions, parseTableName } from '../../../src/cli/restore-target';
import {
  describeRecoveryTarget,
  parseRecoveryTarget,
} from '../../../src/core/backups/restore/target';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { running } from '../../support/world';

describe('--before-drop', () => {
  const ports = { now: () => new Date(), output: recordingOutput() };

  it('reads a table name as SQL does', () => {
    expect(['Orders', 'shop.orders', '"A.b"."x""Y"', 'ÉTÉ'].map(parseTableName)).to.deep.equal([
      { schema: null, name: 'orders' },
      { schema: 'shop', name: 'orders' },
      { schema: 'A.b', name: 'x"Y' },
      { schema: null, name: 'ÉtÉ' },
    ]);
    for (const text of ['', 'a.b.c', '"a', 'a.', '""']) {
      expect(() => parseTableName(text), text).to.throw('Invalid table name');
    }
  });

  it('is stored as a restore point that cannot exist, which a server of 0.5.0 refuses', () => {
    const target = parseRecoveryTargetOptions(ports, { beforeDrop: 't', timeline: '2' }, 'app');
    expect(target.point).to.deep.include({ drop: { database: 'app', schema: null, name: 't' } });
    const name = target.point.kind === 'name' ? target.point.name : 'a valid name';
    expect(JSON.stringify(parseRecoveryTarget({ name }))).to.include('name is too long');
    expect(describeRecoveryTarget(target)).to.equal(
      'just before the last drop or truncation of t on timeline 2',
    );
  });

  it('dumps only that table, unless something else is selected', () => {
    const select = (beforeDrop: string, more = {}) =>
      selectDroppedTable({ beforeDrop, format: 'plain', wait: 1, ...more }).table;
    expect(select('Orders')).to.deep.equal(['*.orders']);
    expect(select('shop.a*')).to.deep.equal(['shop."a*"']);
    expect(select('a', { table: ['b'] })).to.deep.equal(['b']);
    expect(select('a', { schema: ['shop'] })).to.equal(undefined);
  });

  it('names the options for a table that still exists', () => {
    const advise = (verb: string, more = {}): string =>
      adviseOnTruncation(`table public.t was ${verb} at noon`, {
        format: 'plain',
        wait: 1,
        ...more,
      }).join();
    expect(advise('truncated')).to.match(/--data-only.*--into/);
    const others = [
      advise('dropped'),
      advise('truncated', { dataOnly: true }),
      advise('truncated', { into: 'u' }),
    ];
    expect(others).to.deep.equal(['', '', '']);
  });

  for (const [line, message] of [
    ['restore orders --yes --before-drop t --latest', 'cannot be used with'],
    ['dump orders --before-drop t --preview', 'cannot be used with'],
    ['restore orders --yes --latest --database shop', '--database requires --before-drop'],
  ] as const) {
    it(`refuses ${line}`, async () => {
      const output = recordingOutput();
      expect(await runCli(line.split(' '), portsOf(await world(running()), output))).to.be.above(0);
      expect(output.text()).to.include(message);
    });
  }
});
