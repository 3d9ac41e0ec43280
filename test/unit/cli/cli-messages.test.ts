/** The commands name the actual cause, agree with each other, and omit internal details. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { validateClusterFile } from '../../../src/cli/documents';
import { runCli } from '../../../src/cli/main';
import { buildProgram } from '../../../src/cli/program';
import { printSpecChanges, type SpecProposal } from '../../../src/cli/proposal';
import { NOOP_CLI_PORTS } from '../../../src/cli/reference';
import { COMMAND_DESCRIPTIONS } from '../../../src/cli/text/descriptions';
import { wrapText } from '../../../src/cli/text/output';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import { checkServerDisks } from '../../../src/core/reporting/doctor/disks';
import { listEndpointAddresses } from '../../../src/core/swarm/endpoint/addresses';
import {
  acts,
  portsOf,
  recordingOutput,
  running,
  world,
  type World,
} from '../../support/cli-ports';
import { SPACE } from '../../support/healthy';
import { ASYNCHRONOUS, withReport, withSwarm } from '../../support/world';

const FILE = 'examples/endpoint.yaml';
const shop = (): ClusterSnapshot => running(validateClusterFile(FILE, []).spec!);

function trio(): ClusterSnapshot {
  const { spec } = shop().record;
  const third = { ...spec.servers[0]!, name: 'pg3', node: { hostname: 'n3' } };
  return running({ ...spec, replication: ASYNCHRONOUS, servers: [...spec.servers, third] });
}

async function run(
  situation: ClusterSnapshot,
  line: string,
  more: Partial<World> = {},
): Promise<string> {
  const output = recordingOutput();
  await runCli(line.split(' '), portsOf({ ...(await world(situation)), ...more }, output));
  return output.text().replaceAll(/\s+/g, ' ');
}

/** Powers off the node of pg2. Swarm then creates tasks that it cannot schedule. */
function withoutSecondNode(situation: ClusterSnapshot): ClusterSnapshot {
  const { nodes, tasks } = situation.observation.swarm!;
  return withSwarm(acts(withReport(situation, 'pg2', null)), {
    nodes: nodes.map((node) => (node.hostname === 'n2' ? { ...node, state: 'down' } : node)),
    tasks: tasks.map((task) => (task.service.includes('pg2') ? { ...task, state: 'new' } : task)),
  });
}

const FULL = { ...SPACE, freeBytes: 0, stage: 'full' } as const;

describe('a node that is down', () => {
  it('is named by status and why instead of a task state', async () => {
    const down = withoutSecondNode(shop());
    const status = await run(down, 'status shop');
    expect(status).to.include('pg2 - n2 node down');
    expect(status).to.include('pgswarm-shop-pg2_rw is not running: node n2 is down');
    for (const text of [status, await run(down, 'why shop')]) {
      expect(text).to.include('pg2 is not responding because node n2 is down');
      expect(text).to.not.match(/task state|container is starting/);
    }
  });

  it('is not offered as an endpoint', () => {
    const addresses = (situation: ClusterSnapshot): readonly string[] =>
      listEndpointAddresses(buildClusterView(situation, situation.state!), 'rw');
    const [first, second] = addresses(shop());
    expect(second).to.include('192.0.2.2');
    expect(addresses(withoutSecondNode(shop()))).to.deep.equal([first]);
  });

  it('leaves no standby eligible if the managers would lose their quorum', async () => {
    const down = withoutSecondNode(trio());
    expect(await run(down, 'status shop')).to.include('pg1 would not be replaced');
    expect(await run(down, 'why shop')).to.include('fails: pg3 no pg1 would not be replaced');
    expect(await run(down, 'simulate shop --lose n1')).to.include('pg3 no no failover');
  });
});

describe('pgswarm simulate', () => {
  it('lists the standby that it promotes as eligible', async () => {
    const text = await run(
      withReport(shop(), 'pg2', { promiseLeftMs: 3000 }),
      'simulate shop --lose n1',
    );
    expect(text).to.include('pg2 is promoted').and.include('Eligible for failover: pg2 yes');
  });
});

describe('output without internal details', () => {
  it('does not call a plan blocked by a finding that only reports', async () => {
    const filling = withReport(shop(), 'pg2', { dataVolume: { ...SPACE, stage: 'tight' } });
    const text = await run(filling, `plan -f ${FILE}`);
    expect(text).to.include('will still report: data volume').and.not.include('cannot proceed');
  });

  it('shows minor events only on request', async () => {
    const history = (): Promise<never[]> => Promise.resolve([]);
    const text = await run(shop(), 'events shop', { history });
    expect(text).to.include('[initialised]').and.not.include('[contract-widen]');
    expect(await run(shop(), 'events shop --long', { history })).to.include('[contract-widen]');
    expect(await run(shop(), 'events shop -o json', { history })).to.include('contract-widen');
  });

  it('abbreviates hundreds of new roles, but no removal', () => {
    const added = Array.from({ length: 400 }, (_, index) => ({
      path: `spec.roles.r${index}.login`,
      from: null,
      to: 'true',
    }));
    const changes = [...added, { path: 'spec.roles.old.login', from: 'true', to: null }];
    const output = recordingOutput();
    printSpecChanges(output, { changes, consequences: [] } as unknown as SpecProposal);
    expect(output.text().split('\n')).to.have.length(32);
    expect(output.text()).to.include('- spec.roles.old.login').and.include('370 more additions');
  });

  it('keeps a suggested command on one line', () => {
    const command = 'pgswarm promote orders pg2 --accept-data-loss --primary-is-dead';
    const text = wrapText(
      `If the primary does not return, run: ${command}. Then check the status.`,
      2,
    );
    expect(text).to.include(command).and.include('\n');
  });
});

describe('a file with too many roles', () => {
  it('is refused with a way out', () => {
    const directory = mkdtempSync(join(tmpdir(), 'pgswarm-'));
    const roles = Array.from({ length: 201 }, (_, index) => ({ name: `r${index}` }));
    const file = join(directory, 'many.yaml');
    writeFileSync(
      file,
      `${readFileSync('examples/pair.yaml', 'utf8')}\n  roles: ${JSON.stringify(roles)}\n`,
    );
    const { findings } = validateClusterFile(file, []);
    rmSync(directory, { recursive: true });
    expect(findings.map(({ hint }) => hint)).to.deep.equal(['create the others with SQL']);
  });
});

describe('pgswarm doctor', () => {
  it('reports a full disk on any node', () => {
    const full = withReport(shop(), 'pg2', { dockerDisk: FULL });
    const findings = checkServerDisks(buildClusterView(full, full.state!));
    expect(findings.map(({ severity }) => severity)).to.deep.equal(['error']);
    expect(findings[0]?.what).to.match(/^Docker's disk on n2 is full/);
  });
});

describe('pgswarm --help', () => {
  it('lists every command in exactly one group', () => {
    const { commands } = buildProgram(NOOP_CLI_PORTS, () => undefined);
    const names = commands.map((each) => each.name()).filter((name) => name !== '__complete');
    expect(names.toSorted()).to.deep.equal(Object.keys(COMMAND_DESCRIPTIONS).toSorted());
  });
});
