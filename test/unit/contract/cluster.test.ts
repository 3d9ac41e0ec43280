import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import { type CliPorts } from '../../../src/cli/ports';
import { decide } from '../../../src/core/reconcile/decide';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { buildClusterStatus } from '../../../src/core/reporting/status';
import { recorded } from '../../contract/recorded';
import { sentences, takenAway } from '../../contract/taken-away';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { PREVIOUS_RELEASE } from '../../support/releases';
import { decodeSnapshot } from '../../contract/stored/records';

const { version } = PREVIOUS_RELEASE;

/** Removes messages and the decision, which may change between releases. */
const withoutWords = (status: unknown): unknown =>
  JSON.parse(
    JSON.stringify(status, (name, value: unknown) =>
      ['because', 'message', 'decision'].includes(name) ? undefined : value,
    ),
  );

/** The CLI is newer than the operator until the operator has been upgraded. */
describe(`a cluster and an operator of ${version}`, () => {
  const { situation: stored, status } = recorded('cluster');
  const situation = decodeSnapshot(stored);

  const typed = async (line: string): Promise<string> => {
    const output = recordingOutput();
    const ports: CliPorts = portsOf(await world(situation), output);
    const access = ports.connect();
    const { observation, nowMs } = situation;
    const cluster = () => Promise.resolve({ status, observation, nowMs });
    const operator = { ...access.operator, cluster };
    const code = await runCli(line.split(' '), {
      ...ports,
      connect: () => ({ ...access, operator }),
    });
    return `${code} ${output.text()}`;
  };

  it('keeps its recorded status', () => {
    const now = buildClusterStatus(
      buildClusterView(situation, situation.state!),
      decide(situation),
    );
    const lost = takenAway(withoutWords(status), withoutWords(now), ['status']);
    expect(sentences(lost, 'scripts depend on this value; restore it')).to.deep.equal([]);
  });

  for (const line of [
    'status',
    'status orders',
    'status orders -o json',
    'why orders',
    'events orders',
    'backups orders',
    'simulate orders --lose pg1',
    'plan -f test/golden/specs/moved-primary.yaml',
    'connect orders',
  ]) {
    it(`works with pgswarm ${line}`, async () => {
      expect(await typed(line))
        .to.match(/^0 /)
        .and.not.match(/undefined|NaN/);
    });
  }
});
