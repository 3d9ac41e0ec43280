/**
 * Compares CLI output with recorded transcripts. Set `UPDATE_GOLDEN=1` to regenerate them, then
 * review the diff.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { validateClusterFile } from '../../src/cli/documents';
import { runCli } from '../../src/cli/main';
import { initialSyncState } from '../../src/core/availability/replication/sync';
import { type ClusterSnapshot } from '../../src/core/model/situation';
import { type Spec } from '../../src/core/model/spec/spec';
import { acts, portsOf, recordingOutput, running, world, type World } from '../support/cli-ports';
import { withReport, withState } from '../support/world';

const ROOT = join(__dirname, '../..');
const TRANSCRIPTS = __dirname;
const RULER = '-'.repeat(40);

interface Transcript {
  readonly name: string;
  readonly world: () => Promise<World>;
  readonly commands: readonly string[];
}

function specOf(file: string): Spec {
  const { spec } = validateClusterFile(join(ROOT, file), []);
  if (spec === null) throw new Error(`${file} has errors`);
  return spec;
}

const pair = (): ClusterSnapshot => running(specOf('examples/pair.yaml'));

/** Removes the report of one server. */
function without(situation: ClusterSnapshot, server: string): ClusterSnapshot {
  const { [server]: _, ...reports } = situation.observation.reports;
  return { ...situation, observation: { ...situation.observation, reports } };
}

/**
 * Creates a world in which the operator and instance managers make progress while a command waits.
 */
const activeWorld = async (situation: ClusterSnapshot): Promise<World> => ({
  ...(await world(situation)),
  acts,
});

/** The primary has stopped reporting, and the standby lags by more than `failover.maxLag`. */
function primaryGone(): ClusterSnapshot {
  // The standby was away, so commits did not wait for it.
  const situation = withState(pair(), { sync: initialSyncState(null) });
  const { observation, nowMs } = situation;
  const seen = observation.reports['pg1'];
  if (seen?.report.postgres.state !== 'primary') throw new Error('pg1 is not the primary');
  const postgres = { ...seen.report.postgres, lsn: '0/3001000' };
  const pg1 = { report: { ...seen.report, postgres }, seenAtMs: nowMs - 12_000 };
  const reports = { ...observation.reports, pg1 };
  return acts({ ...situation, observation: { ...observation, reports } });
}

const specs = readdirSync(join(TRANSCRIPTS, 'specs')).map((file) => `test/golden/specs/${file}`);
const examples = readdirSync(join(ROOT, 'examples')).map((file) => `examples/${file}`);

const transcripts: readonly Transcript[] = [
  {
    name: 'validate',
    world: () => world(null),
    commands: [...examples, ...specs, 'no-such-file.yaml'].map((file) => `validate -f ${file}`),
  },
  {
    name: 'validate-beside-a-cluster',
    world: () => world(pair()),
    commands: [
      'validate -f test/golden/specs/taken-subnet.yaml',
      'validate -f test/golden/specs/taken-subnet.yaml -o json',
    ],
  },
  {
    name: 'plan-new',
    world: () => world(null),
    commands: [
      ...examples.map((file) => `plan -f ${file}`),
      'plan -f test/golden/specs/other-kind.yaml',
      'plan -f examples/one-node.yaml -o json',
    ],
  },
  {
    name: 'plan-change',
    world: () => world(pair()),
    commands: [
      'plan -f examples/pair.yaml',
      'plan -f test/golden/specs/moved-primary.yaml',
      'plan -f test/golden/specs/third-server.yaml',
      'plan -f test/golden/specs/less-of-everything.yaml',
      'plan -f test/golden/specs/more-connections.yaml',
      'plan -f test/golden/specs/fewer-connections.yaml',
      'plan -f test/golden/specs/more-memory.yaml',
      'plan -f test/golden/specs/supervised-change.yaml',
      'plan -f test/golden/specs/new-image.yaml',
    ],
  },
  {
    name: 'plan-refused',
    world: () => world(acts(without(pair(), 'pg2'))),
    commands: ['plan -f test/golden/specs/moved-primary.yaml', 'why orders', 'status orders'],
  },
  {
    name: 'simulate',
    world: () => world(pair()),
    commands: [
      'simulate orders --lose n1',
      'simulate orders --lose pg2',
      'simulate orders --lose n1,n3',
      'simulate orders --lose n2,n3',
      'simulate orders --lose n4',
      'simulate orders',
      'simulate orders --lose pg1 -o yaml',
    ],
  },
  {
    name: 'cluster',
    world: () => world(pair()),
    commands: [
      'status',
      'status order',
      'status orders -o json',
      'status orders --replication',
      'why orders',
      'connect orders',
      'connect orders --role ro',
      'connect orders --role write',
      'events orders -n 3',
      'events orders --since 1h --long -n 2',
      'events orders --since yesterday',
      'events orders -n 1 -o yaml',
      'apply -f examples/pair.yaml',
      'apply -f test/golden/specs/moved-primary.yaml --dry-run',
      'apply -f examples/pair.yaml --wait',
      'reclone orders pg1 --yes',
      'reclone orders pg2',
      'reclone orders pg2 --yes',
      'reclone orders pg2 --replace-data',
      'reclone orders pg2 --replace-data --yes',
      'reclone orders pg2 --cancel',
      'delete orders',
    ],
  },
  {
    name: 'earlier-servers',
    world: () => activeWorld(withReport(pair(), 'pg2', { protocol: 18 })),
    commands: ['status orders'],
  },
  {
    name: 'promote',
    world: () => activeWorld(pair()),
    commands: [
      'promote orders pg1',
      'promote orders pg3',
      'promote orders pg2 --accept-data-loss',
      'promote orders pg2 --primary-is-dead',
      'promote orders pg2',
    ],
  },
  {
    name: 'promote-when-the-primary-is-gone',
    world: () => activeWorld(primaryGone()),
    commands: [
      'status orders',
      'why orders',
      'promote orders pg2 --accept-data-loss',
      'promote orders pg2 --primary-is-dead',
      'promote orders pg2 --accept-data-loss --yes',
    ],
  },
  {
    name: 'maintenance',
    world: () => activeWorld(pair()),
    commands: [
      'pause orders',
      'resume orders',
      'fence orders pg1',
      'fence orders pg2',
      'unfence orders pg2',
      'restart orders',
      'restart orders pg2',
    ],
  },
  {
    name: 'fenced',
    world: () =>
      activeWorld(
        acts({ ...withState(pair(), { fenced: ['pg2'] }), now: '2026-01-01T00:11:00.000Z' }),
      ),
    commands: [
      'status',
      'why orders',
      'fence orders pg2',
      'promote orders pg2',
      'restart orders',
      'restart orders pg2',
      'unfence orders pg2',
    ],
  },
  {
    name: 'paused',
    world: () => {
      const paused = { since: '2026-01-01T00:05:00.000Z', by: 'grace' };
      return activeWorld(withState(without(pair(), 'pg2'), { paused }));
    },
    commands: [
      'status',
      'why orders',
      'pause orders',
      'restart orders',
      'promote orders pg2',
      'delete orders --yes',
      'resume orders',
    ],
  },
  {
    name: 'help',
    world: () => world(null),
    commands: ['', 'plna', 'plan', 'plan --help', 'psql --help', 'promote --help', 'version'],
  },
];

async function transcribe({ world: make, commands }: Transcript): Promise<string> {
  const parts: string[] = [];
  for (const command of commands) {
    const output = recordingOutput();
    const argv = command.split(' ').filter((word) => word !== '');
    const code = await runCli(argv, portsOf(await make(), output));
    parts.push(
      `$ pgswarm ${command}\n${RULER}\n${normalizeElapsed(output.text())}\n[exit ${code}]\n`,
    );
  }
  return parts.join('\n');
}

/** Normalizes the elapsed time in progress lines, which depends on the machine. */
const normalizeElapsed = (text: string): string =>
  text.replaceAll(/^ +\d+\.\d s {2}/gm, '  0.0 s  ');

describe('CLI transcripts', () => {
  const before = process.cwd();
  beforeEach(() => process.chdir(ROOT));
  afterEach(() => process.chdir(before));

  for (const transcript of transcripts) {
    it(transcript.name, async () => {
      const file = join(TRANSCRIPTS, `${transcript.name}.txt`);
      const said = await transcribe(transcript);
      if (process.env['UPDATE_GOLDEN'] !== undefined || !existsSync(file)) {
        writeFileSync(file, said);
      }
      expect(said).to.equal(readFileSync(file, 'utf8'));
    });
  }
});
