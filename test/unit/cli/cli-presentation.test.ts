/** Tests how the CLI presents conditions, multi-line errors and rule IDs. */
import { existsSync } from 'node:fs';
import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import { formatFailedCondition } from '../../../src/cli/text/condition-text';
import { wrapText, plainTextStyler } from '../../../src/cli/text/output';
import { createProgressPrinter } from '../../../src/cli/text/progress';
import { acts, portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { spec } from '../../support/world';

describe('a failed condition', () => {
  const render = (message: string): string[] =>
    formatFailedCondition(
      { type: 'DataVolume', status: 'False', reason: 'FillingUp', message },
      new Date(0),
      plainTextStyler,
    ).split('\n');

  it('shows a headline, the cause and the runbook', () => {
    expect(render('1GB free on pg1')).to.deep.equal([
      'Warning: data volume is filling up',
      '  1GB free on pg1',
      '  Runbook: docs/runbooks/DataVolume.md (FillingUp)',
    ]);
    expect(existsSync('docs/runbooks/DataVolume.md')).to.equal(true);
  });

  it('keeps each error and hint on its own indented line', () => {
    expect(render('error: first\n  → hint\r\nerror: second\n').slice(1, -1)).to.deep.equal([
      '  error: first',
      '    → hint',
      '  error: second',
    ]);
  });
});

describe('multi-line text', () => {
  it('is wrapped line by line', () => {
    const line = `tar: ${'word '.repeat(12)}end`;
    expect(wrapText(`${line}\n\n${line}`, 2)).to.equal(`  ${line}\n\n  ${line}`);
  });

  it('stays aligned in progress output', async () => {
    const output = recordingOutput();
    createProgressPrinter(portsOf(await world(null), output))('tar: first\ntar: second\n');
    expect(output.text()).to.equal('  0.0 s  tar: first\n         tar: second');
  });
});

describe('rule IDs', () => {
  async function pgswarm(line: string): Promise<string> {
    const situation = running(spec({ failover: { ...spec().failover, mode: 'automatic' } }));
    const output = recordingOutput();
    const code = await runCli(
      line.split(' '),
      portsOf({ ...(await world(situation)), acts }, output),
    );
    expect(code, output.text()).to.equal(0);
    return output.text();
  }

  const PLAN = 'plan -f test/golden/specs/moved-primary.yaml';

  for (const [line, rule] of [
    [PLAN, 'switchover-begin'],
    ['promote orders pg2', 'switchover-begin'],
    ['simulate orders --lose n1', 'failover-begin'],
  ] as const) {
    it(`appear in pgswarm ${line} only with --verbose`, async () => {
      expect(await pgswarm(line)).not.to.include(rule);
      expect(await pgswarm(`${line} --verbose`)).to.include(`[${rule}]`);
    });
  }

  it('always appear in JSON output', async () => {
    expect(await pgswarm(`${PLAN} -o json`)).to.include('"rule": "switchover-begin"');
  });
});
