/** Runs the commands of the tutorial from start to finish. */
import { expect } from 'chai';
import { type ClusterStatus } from '../../src/core/reporting/status';
import { isSettled } from '../matrix/cluster';
import { readPage, shellLines } from '../support/doc-pages';
import { Deployment } from './deployment';
import { CLUSTER, PAIR, Terminal } from './terminal';

/** The tutorial's headings, each with its shell commands. */
const sections = readPage('docs/manual/tutorial.md')
  .split(/^## /m)
  .slice(1)
  .map((text) => ({ title: text.split('\n')[0]!, lines: shellLines(text) }));

describe('the tutorial', function () {
  this.timeout(900_000);
  let deployment: Deployment;
  let terminal: Terminal;
  let hasCountedRows = false;

  before(async () => {
    deployment = await Deployment.open();
    terminal = new Terminal(deployment);
  });

  after(async () => {
    await deployment.lab.repair();
    await deployment.clear();
  });

  /** The states that the reader waits for: pg1 is promoted, then pg2 rejoins. */
  const expectedStates = [({ primary }: ClusterStatus) => primary === 'pg1', isSettled];

  /**
   * If the lost node was the Swarm leader, the status is unavailable until a new one is elected.
   */
  async function watch(): Promise<void> {
    const sight = expectedStates.shift()!;
    const see = (): Promise<ClusterStatus> =>
      deployment.until(CLUSTER, 'the state described in the tutorial', sight);
    await see().catch(async (error: unknown) => {
      if (!(await deployment.lab.restartAbsent())) throw error;
      await see();
    });
  }

  for (const { title, lines } of sections.filter((section) => section.lines.length > 0)) {
    it(title, async () => {
      terminal.declare(title.includes('Change the primary') ? 'pg2' : 'pg1');
      for (const line of lines.filter((each) => !/^export |^pgswarm\(\)/.test(each))) {
        if (line.endsWith(' --watch')) await watch();
        else {
          const isFirst = line === 'npm run quickstart';
          const said = await terminal.type(isFirst ? `pgswarm apply -f ${PAIR} --wait` : line);
          if (line.includes('count(*)')) {
            expect(said).to.match(/\b1001\b/);
            hasCountedRows = true;
          }
        }
      }
    });
  }

  it('has led through the failover and counted the restored rows', () => {
    expect(expectedStates).to.deep.equal([]);
    expect(hasCountedRows).to.equal(true);
  });
});
