import { expect } from 'chai';
import { load } from 'js-yaml';
import { run } from '../../../src/cli/commands/connect';
import { CONNECTION_FORMATS } from '../../../src/cli/text/connection-formats';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { failureOf } from '../../support/failure';
import { running } from '../../support/world';

const PASSWORD = 'derived';

describe('pgswarm connect --with-password', () => {
  async function connect(isChanged: boolean | undefined): Promise<string> {
    const answer = { owner: 'app', database: 'app', password: PASSWORD };
    const credentials = (): Promise<typeof answer> =>
      Promise.resolve(isChanged === undefined ? answer : { ...answer, isChanged });
    const output = recordingOutput();
    const ports = portsOf({ ...(await world(running())), credentials }, output);
    await run(ports, 'orders', { role: 'rw', withPassword: true });
    return output.text();
  }

  it("prints the owner's generated password", async () => {
    expect(await connect(false)).to.include(`app:${PASSWORD}@`);
    expect(await connect(undefined), 'an earlier operator').to.include(`app:${PASSWORD}@`);
  });

  it('fails if the password was changed outside pgswarm', async () => {
    expect((await failureOf(connect(true))).message).to.match(/does not know the password for/);
  });
});

describe('pgswarm connect --direct', () => {
  const role = { password: 'generated', memberOf: [], connectionLimit: -1 } as const;
  const roles = [
    { ...role, name: 'reports', settings: { default_transaction_read_only: 'on' } },
    { ...role, name: 'plain', settings: {} },
    { ...role, name: 'writer', settings: { default_transaction_read_only: 'off' } },
  ];
  const settings = { default_transaction_read_only: 'true' };
  const databases = [{ name: 'old', owner: 'app', extensions: [], connectionLimit: -1, settings }];

  for (const [as, database, format, expected] of [
    ['reports', 'app', 'uri', 'target_session_attrs=primary'],
    ['reports', 'app', 'env', 'PGTARGETSESSIONATTRS=primary'],
    ['reports', 'app', 'django', "'target_session_attrs': 'primary'"],
    ['reports', 'app', 'jdbc', 'targetServerType=preferPrimary'],
    ['plain', 'old', 'uri', 'target_session_attrs=primary'],
    ['plain', 'app', 'uri', 'target_session_attrs=read-write'],
    ['writer', 'old', 'uri', 'target_session_attrs=read-write'],
  ] as const) {
    it(`prints ${expected} for ${as} in ${database}`, async () => {
      const credentials = () => Promise.resolve({ owner: as, database, password: PASSWORD });
      const output = recordingOutput();
      const made = { ...(await world(running({ roles, databases }))), credentials };
      await run(portsOf(made, output), 'orders', { role: 'rw', as, format, direct: true });
      expect(output.text()).to.include(expected);
    });
  }
});

describe('pgswarm connect --secret', () => {
  const endpoint = {
    port: 6432,
    readOnlyPort: null,
    pooling: 'transaction',
    clientsMax: 1,
    networks: [],
  } as const;
  const keep = async (role: 'rw' | 'ro'): Promise<[Map<string, string>, string]> => {
    const credentials = () => Promise.resolve({ owner: 'web', database: 'shop', password: 'p/w' });
    const secrets = new Map<string, string>();
    const output = recordingOutput();
    const made = { ...(await world(running({ endpoint }))), credentials, secrets };
    await run(portsOf(made, output), 'orders', { role, as: 'web', secret: 'orders-web' });
    return [secrets, output.text()];
  };

  it('stores the URI in a secret and prints the stack file entries', async () => {
    const [secrets, text] = await keep('rw');
    expect([...secrets]).to.deep.equal([['orders-web', 'postgresql://web:p%2Fw@orders:5432/shop']]);
    expect(text).not.to.include('p%2Fw');
    const stack = load(text) as Record<string, unknown>;
    expect(stack).to.deep.equal({
      services: { web: { networks: ['orders'], secrets: ['orders-web'] } },
      networks: { orders: { external: true, name: 'pgswarm-orders_apps' } },
      secrets: { 'orders-web': { external: true } },
    });
  });

  it('names the missing endpoint field', async () => {
    expect((await failureOf(keep('ro'))).message).to.include('spec.endpoint.readOnlyPort');
  });
});

describe('connection settings', () => {
  const parts = { owner: 'app', password: 'secret', database: 'app', role: 'rw' } as const;
  const servers = { ...parts, hosts: ['10.0.0.1:5432', '10.0.0.2:5433'], isOneAddress: false };
  const endpoint = { ...parts, hosts: ['10.0.0.1:6432'], isOneAddress: true };

  it('list all servers and target the primary', () => {
    expect(CONNECTION_FORMATS.env(servers).split('\n')).to.deep.equal([
      'PGHOST=10.0.0.1,10.0.0.2',
      'PGPORT=5432,5433',
      'PGDATABASE=app',
      'PGUSER=app',
      'PGPASSWORD=secret',
      'PGTARGETSESSIONATTRS=read-write',
      'PGCONNECT_TIMEOUT=2',
    ]);
    expect(CONNECTION_FORMATS.jdbc(servers)).to.equal(
      'jdbc:postgresql://10.0.0.1:5432,10.0.0.2:5433/app?user=app&password=secret&targetServerType=primary&connectTimeout=2',
    );
    expect(CONNECTION_FORMATS.npgsql({ ...servers, role: 'ro' })).to.equal(
      'Host=10.0.0.1:5432,10.0.0.2:5433;Database=app;Username=app;Password=secret;Target Session Attributes=prefer-standby;Timeout=2',
    );
    expect(CONNECTION_FORMATS.django(servers)).to.include("'HOST': '10.0.0.1,10.0.0.2',");
  });

  it('omit server selection options for an endpoint', () => {
    expect(CONNECTION_FORMATS.uri(endpoint)).to.equal('postgresql://app:secret@10.0.0.1:6432/app');
    expect(CONNECTION_FORMATS.env({ ...endpoint, password: null })).to.equal(
      'PGHOST=10.0.0.1\nPGPORT=6432\nPGDATABASE=app\nPGUSER=app',
    );
    expect(CONNECTION_FORMATS.jdbc(endpoint)).to.equal(
      'jdbc:postgresql://10.0.0.1:6432/app?user=app&password=secret',
    );
  });

  it('quote names with special characters', () => {
    const odd = { ...endpoint, database: `it's; "mine"` };
    expect(CONNECTION_FORMATS.npgsql(odd)).to.include('Database="it\'s; ""mine""";');
    expect(CONNECTION_FORMATS.django(odd)).to.include(`'NAME': 'it\\'s; "mine"',`);
  });
});
