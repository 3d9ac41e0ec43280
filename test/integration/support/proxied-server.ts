/** A real PostgreSQL server with the `pg_hba.conf` that pgswarm generates for an endpoint. */
import { randomBytes } from 'node:crypto';
import { appendFileSync, chownSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generateKeyAndCertificate, type TlsFiles } from '../../../src/adapters/tls/certificates';
import { type ServerRoutingReport } from '../../../src/core/swarm/endpoint/route';
import { buildEndpointSettings } from '../../../src/core/swarm/endpoint/settings';
import { renderHba } from '../../../src/core/databases/access/hba-file';
import { type EndpointSpec } from '../../../src/core/model/spec/spec';
import { spec } from '../../support/world';
import { settingsWith } from './assignments';
import { BareServer, signal, until } from './bare-server';
import { runAs } from './instance-process';

export const ALLOW_ALL = 'host all all all scram-sha-256';

/** Stands for the proxy network. Clients whose address matters use other loopback addresses. */
export const PROXY_ADDRESS = '127.0.0.1';
const UNUSED_ADDRESS = '192.0.2.1';

export class ProxiedServer {
  readonly server: BareServer;
  readonly tls: TlsFiles;
  readonly #name: string;

  static async start(binDirectory: string, name: string): Promise<ProxiedServer> {
    const server = await BareServer.create(binDirectory);
    const { directory } = server;
    const options = { cluster: 'orders', secret: randomBytes(32), names: ['localhost'] };
    const tls = await generateKeyAndCertificate({ ...options, directory });
    const { uid = 0, gid = 0 } = runAs() ?? {};
    for (const file of [tls.key, tls.certificate]) chownSync(file, uid, gid);
    const settings = {
      listen_addresses: PROXY_ADDRESS,
      cluster_name: name,
      wal_level: 'logical',
      max_prepared_transactions: '2',
      ssl: 'on',
      ssl_cert_file: tls.certificate,
      ssl_key_file: tls.key,
      // Hashing passwords would dominate the tests' run time.
      ...(/\/15\//.test(binDirectory) ? {} : { scram_iterations: '1' }),
    };
    const lines = Object.entries(settings).map(([key, value]) => `\n${key} = '${value}'`);
    appendFileSync(join(directory, 'postgresql.conf'), lines.join(''));
    await server.start();
    return new ProxiedServer(server, tls, name);
  }

  private constructor(server: BareServer, tls: TlsFiles, name: string) {
    this.server = server;
    this.tls = tls;
    this.#name = name;
  }

  get port(): number {
    return this.server.address.port;
  }

  /** Loads the rules into PostgreSQL, and returns what the server would report to an endpoint. */
  async configure(
    hba: readonly string[],
    pooling: EndpointSpec['pooling'] = 'none',
  ): Promise<ServerRoutingReport> {
    const { server } = this;
    const address = PROXY_ADDRESS;
    const endpoint = buildEndpointSettings(spec({ postgres: { ...spec().postgres, hba } }), {
      port: 6432,
      readOnlyPort: null,
      pooling,
      clientsMax: 100,
      networks: [],
    });
    // Move the first rule for this address, which is meant for the server's own container.
    const text = renderHba(settingsWith({ hba, endpoint }), [], `${address}/32`).replace(
      address,
      UNUSED_ADDRESS,
    );
    // The tests administer the server through its socket, as any operating system user.
    writeFileSync(join(server.directory, 'pg_hba.conf'), `local all all trust\n${text}`);
    const loadedAt = server.sql('select pg_conf_load_time()');
    signal(server.postmasterPid, 'SIGHUP');
    await until(() => server.sql('select pg_conf_load_time()') !== loadedAt);
    return {
      server: this.#name,
      servers: ['pg1', 'pg2'],
      term: 1,
      serves: 'writes',
      isEnding: false,
      address: server.directory,
      port: this.port,
      ...(endpoint.proxy && { proxy: { address, ranges: endpoint.proxy.ranges } }),
      database: 'postgres',
      settings: endpoint,
    };
  }

  async remove(): Promise<void> {
    await this.server.quiet();
    await this.server.gone();
    this.server.remove();
  }
}
