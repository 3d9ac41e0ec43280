/**
 * Checks that a support bundle is complete and contains no secrets. The tests plant secrets in the
 * logs and the spec, then search the whole archive for them.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect } from 'chai';
import { runCli } from '../../../src/cli/main';
import { hideApplicationData } from '../../../src/cli/report/application-data';
import { redactText, redactValue } from '../../../src/cli/report/redact';
import { createTarStream } from '../../../src/adapters/files/tar';
import { buffer } from 'node:stream/consumers';
import { type ClusterSnapshot } from '../../../src/core/model/situation';
import { portsOf, recordingOutput, running, world, type World } from '../../support/cli-ports';
import { spec, withReport, withState } from '../../support/world';

const OWNER = 'kq7-owner';
const SECRETS = [
  OWNER,
  'eisen',
  'zinn!',
  'blei',
  'messing',
  'kupfer',
  'SCRAM-SHA-256$4096:c2Fs$zink',
  'md5aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa',
];

const LOG = [
  '{"message":"statement: ALTER ROLE app PASSWORD \'eisen\'","level":"info"}',
  '{"message":"could not connect with password=zinn! to 192.0.2.1"}',
  '{"message":"FATAL: postgresql://app:blei@pg1:5432/app refused"}',
  "ALTER ROLE app PASSWORD 'SCRAM-SHA-256$4096:c2Fs$zink'",
  'role app has md5aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa',
  `hello from the log, ${OWNER}`,
].join('\n');

async function secretWorld(): Promise<World> {
  const base = spec();
  const hba = ['host all all all ldap ldapserver=l ldapbindpasswd="messing"'];
  const situation: ClusterSnapshot = running({ ...base, postgres: { ...base.postgres, hba } });
  const document = { spec: { postgres: { hba, parameters: { ssl_passphrase_command: 'eisen' } } } };
  return {
    ...(await world({ ...situation, record: { ...situation.record, document } })),
    logs: { 'pgswarm-orders-pg1': LOG },
    credentials: () => Promise.resolve({ owner: 'app', database: 'app', password: OWNER }),
  };
}

describe('pgswarm report', () => {
  let folder = '';
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'pgswarm-report-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  async function report(
    made: World,
    ...flags: string[]
  ): Promise<{ file: string; text: string; output: string }> {
    const output = recordingOutput();
    const file = join(folder, 'report.tar.gz');
    const code = await runCli(['report', 'orders', '-o', file, ...flags], portsOf(made, output));
    expect(code, output.text()).to.equal(0);
    return { file, text: gunzipSync(readFileSync(file)).toString(), output: output.text() };
  }

  it('contains no secrets', async () => {
    const { text } = await report(await secretWorld(), '--include-data');
    expect(text).to.contain('hello from the log').and.to.contain('[hidden]');
    for (const secret of SECRETS) expect(text).not.to.contain(secret);
  });

  it('contains application data only with --include-data', async () => {
    const client = { postgres: 'ERROR', backend: 'client backend', sqlstate: '23505' };
    const log = [
      { ...client, message: 'raised for row1', detail: 'row2', statement: 'row3', future: 'row4' },
      { postgres: 'LOG', backend: 'postmaster', message: 'was terminated', detail: 'row5' },
      { postgres: 'LOG', message: 'row6 in a continuation line' },
      { message: 'Could not load the dump', error: 'invalid value "row7"' },
    ].map((entry) => JSON.stringify(entry));
    const problem = { reason: 'ImportFailed', message: 'could not copy: ERROR: row8' } as const;
    const lastLoad = { id: 'x', server: 'pg1', problem: 'the query returned row9' };
    const base = withState(withReport(running(spec()), 'pg2', { problem }), { lastLoad });
    const document = { spec: { backup: { drill: { query: 'select row0' } } } };
    const situation = { ...base, record: { ...base.record, document } };
    const logs = { 'pgswarm-orders-pg1': [...log, 'end of a long rowA"}'].join('\n') };
    const made = { ...(await world(situation)), logs };
    const findRows = (text: string): string[] => [...new Set(text.match(/\brow[\dA]\b/g))];
    const { file, text, output } = await report(made);
    expect(findRows(text)).to.deep.equal([]);
    expect(output).not.to.match(/Could not collect (status|why)/);
    for (const kept of ['23505', 'was terminated', 'Could not load the dump', 'could not copy']) {
      expect(text).to.include(kept);
    }
    rmSync(file);
    expect(findRows((await report(made, '--include-data')).text)).to.have.length(11);
  });

  it("keeps the inputs of a healthy cluster's decisions", () => {
    expect(hideApplicationData(running(spec()).observation)).to.deep.equal(
      running(spec()).observation,
    );
  });

  it('creates a complete tar archive that only its owner can read', async () => {
    const { file, output } = await report(await secretWorld());
    expect(statSync(file).mode & 0o777).to.equal(0o600);
    const paths = execFileSync('tar', ['tzf', file]).toString().trim().split('\n');
    expect(paths.map((path) => path.slice(path.indexOf('/') + 1))).to.deep.equal([
      'README.txt',
      'status.txt',
      'status.json',
      'why.txt',
      'spec.yaml',
      'spec.json',
      'record.json',
      'events.json',
      'observation.json',
      'activity.json',
      'recordings.jsonl',
      'docker/version.json',
      'docker/info.json',
      'logs/pg1.log',
      'logs/pg2.log',
      'logs/operator.log',
    ]);
    // A file that cannot be collected is reported and does not affect the other files.
    expect(output).to.match(/Could not collect logs\/pg2\.log/);
  });

  it('never overwrites an existing file', async () => {
    const made = await secretWorld();
    const { file } = await report(made);
    const output = recordingOutput();
    expect(await runCli(['report', 'orders', '-o', file], portsOf(made, output))).to.equal(1);
    expect(output.text()).to.match(/Specify a different file with -o FILE/);
  });
});

describe('redaction', () => {
  const rows: readonly (readonly [text: string, redacted: string])[] = [
    ['alter role app password $$secret$$ valid', 'alter role app password [hidden] valid'],
    ["alter role app password $a$it's$a$;", 'alter role app password [hidden];'],
    ['postgresql://app:a/b@n1:5432/app and more', 'postgresql://app:[hidden]@n1:5432/app and more'],
    ["parameters: $1 = 'it''s', $2 = NULL, $3 = '7' (3)", 'parameters: [hidden] (3)'],
    ['host=pg1 password=x user=app', 'host=pg1 password=[hidden] user=app'],
    ['PGPASSWORD="a b" psql', 'PGPASSWORD=[hidden] psql'],
    ["passfile='/run/pgpass'", "passfile='/run/pgpass'"],
    ['"password": "x", "port": 5', '"password": [hidden], "port": 5'],
    ["CREATE ROLE a PASSWORD 'it''s' LOGIN", 'CREATE ROLE a PASSWORD [hidden] LOGIN'],
    ['http://ada:x@proxy:3128/', 'http://ada:[hidden]@proxy:3128/'],
    ['http://proxy:3128/a@b', 'http://proxy:3128/a@b'],
    ['postgres://ada:x@y@pg1/app', 'postgres://ada:[hidden]@pg1/app'],
    ['redis://:x@cache/', 'redis://:[hidden]@cache/'],
    ['https://x@git.example.com/a.git', 'https://[hidden]@git.example.com/a.git'],
    [
      "primary_conninfo = 'host=pg1 password=''x y'''",
      "primary_conninfo = 'host=pg1 password=[hidden]'",
    ],
    ["password='it\\'s' user=app", 'password=[hidden] user=app'],
    ["ldapbindpasswd = 'it''s', a", 'ldapbindpasswd = [hidden], a'],
    ["password='cut off", 'password=[hidden] off'],
    ['{"message":"{\\"token\\":\\"x y\\"}"}', '{"message":"{\\"token\\":[hidden]}"}'],
    ['AWS_SECRET_ACCESS_KEY=x', 'AWS_SECRET_ACCESS_KEY=[hidden]'],
    ['repo1-cipher-pass=x', 'repo1-cipher-pass=[hidden]'],
    ['Authorization: Basic eDp5', 'Authorization: Basic [hidden]'],
    ['ghp_0123456789abcdefghij', '[hidden]'],
    [
      'password authentication failed for user "app"',
      'password authentication failed for user "app"',
    ],
  ];
  for (const [text, redacted] of rows) {
    it(text, () => expect(redactText(text, [])).to.equal(redacted));
  }

  it('redacts nested fields by name, but keeps counts and secret names', () => {
    const value = {
      a: [{ ssl_passphrase_command: 'x' }],
      tokens: 3,
      Secrets: [{ SecretName: 'n' }],
    };
    expect(redactValue(value, [])).to.deep.equal({
      a: [{ ssl_passphrase_command: '[hidden]' }],
      tokens: 3,
      Secrets: [{ SecretName: 'n' }],
    });
  });
});

describe('a tar archive', () => {
  it('can be read by tar for any file size', async () => {
    const files = [0, 1, 511, 512, 513].map((length) => ({
      path: `a/${length}`,
      content: Buffer.from('x'.repeat(length)),
      mode: 0o600,
      modifiedAt: new Date(0),
    }));
    const packed = await buffer(createTarStream(files));
    const listed = execFileSync('tar', ['tvf', '-'], { input: packed }).toString();
    for (const length of [0, 1, 511, 512, 513]) {
      expect(listed).to.match(new RegExp(`\\s${length} 1970-01-01.* a/${length}\\n`));
    }
  });
});
