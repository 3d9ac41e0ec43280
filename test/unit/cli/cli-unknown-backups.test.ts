import { expect } from 'chai';
import sinon from 'sinon';
import { runBackups } from '../../../src/cli/commands/backup';
import { run as load } from '../../../src/cli/commands/load';
import { run as upgrade } from '../../../src/cli/commands/major-upgrade';
import { restore } from '../../../src/cli/commands/restore';
import { type CliPorts } from '../../../src/cli/ports';
import { errorMessage, OperatingError } from '../../../src/core/base/errors';
import { portsOf, recordingOutput, running, world } from '../../support/cli-ports';
import { spec } from '../../support/world';

const ID = '20261121T050000Z';
const OPTIONS = { yes: true, wait: 1 };
const NO_LEADER = new OperatingError('transient', 'OperatorSilent', 'No leader.');

describe('commands that depend on server reports', () => {
  const { cluster } = spec();
  const commands = {
    backups: (ports: CliPorts) => runBackups(ports, cluster, {}),
    load: (ports: CliPorts) => load(ports, cluster, ID, OPTIONS),
    'restore --accept': (ports: CliPorts) => restore(ports, cluster, { ...OPTIONS, accept: true }),
    'major-upgrade --undo': (ports: CliPorts) =>
      upgrade(ports, cluster, { ...OPTIONS, undo: true }),
  };

  async function connect(situation = running(spec())) {
    const output = recordingOutput();
    const ports = portsOf(await world(situation), output);
    return { output, ports, query: sinon.stub(ports.connect().operator, 'cluster').callThrough() };
  }

  afterEach(() => sinon.restore());

  for (const [name, run] of Object.entries(commands)) {
    it(`${name} reports an unreachable operator instead of missing data`, async () => {
      const { ports, query } = await connect();
      query.rejects(NO_LEADER);
      expect(await run(ports).catch(errorMessage)).to.equal('No leader.');
    });
  }

  it('use the reports once an operator leader responds', async () => {
    const { ports, query, output } = await connect();
    query.onFirstCall().rejects(NO_LEADER);
    await commands.backups(ports);
    expect(output.text()).to.match(/^Cluster \S+ has no backups\./);
    expect(await commands.load(ports).catch(errorMessage)).to.include(`${ID} does not exist`);
  });

  it('name a server whose backups are unknown', async () => {
    const situation = running(spec());
    const { pg2: _, ...reports } = situation.observation.reports;
    const observation = { ...situation.observation, reports };
    const { ports, output } = await connect({ ...situation, observation });
    const cause = 'the operator has not received a backup list from pg2.';
    await commands.backups(ports);
    expect(output.text()).to.include(cause).and.not.include('has no backups');
    expect(await commands.load(ports).catch(errorMessage)).to.include(cause);
  });
});
