/** The PostgreSQL service that `examples/import.yaml` imports. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { productImage } from '../lab/images';
import { eventually } from '../support/eventually';
import { queryOnce } from './clients-writing';
import { ROOT, type Deployment } from './deployment';

export const SHOP = {
  ...{ network: 'shop_default', service: 'shop_db' },
  ...{ sourcePort: 5463, endpointPort: 6462 },
} as const;

/** Sets up a server as the official image does, with the application's user as the superuser. */
const SCRIPT = `set -e; export PGDATA=/tmp/data PGHOST=/tmp PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
initdb -U shop --pwfile=<(echo old-password) --auth-host=md5 --locale=en_US.utf8
echo 'host all all all md5' >> $PGDATA/pg_hba.conf
echo 'create database shop' | postgres --single postgres
exec postgres -k /tmp -h '*' -c wal_level=logical`;

/** Returns a function that builds the application's URI for a port on the first node. */
export async function startShopDatabase(
  deployment: Deployment,
): Promise<(port: number, database?: string) => string> {
  const host = await deployment.docker(['node', 'inspect', 'n1', '--format={{.Status.Addr}}']);
  const uri = (port: number, database = 'shop'): string =>
    `postgresql://shop:old-password@${host.trim()}:${port}/${database}`;
  await deployment.secret('shop-source', 'postgresql://shop:old-password@db/shop\n');
  await deployment.docker(['network', 'create', '--driver=overlay', '--attachable', SHOP.network]);
  await deployment.docker([
    ...['service', 'create', '--detach', '--no-resolve-image', `--name=${SHOP.service}`],
    ...[`--network=name=${SHOP.network},alias=db`, '--constraint=node.hostname==n1'],
    ...['--user=postgres', `--publish=mode=host,published=${SHOP.sourcePort},target=5432`],
    ...['--endpoint-mode=dnsrr', '--entrypoint=bash', productImage, '-c', SCRIPT],
  ]);
  const create = 'create table orders (n serial, client text, id int)';
  await eventually(async () => await queryOnce(uri(SHOP.sourcePort), create));
  return uri;
}

/** Removes the service, its network and the cluster that imported it. */
export async function stopShopDatabase(deployment: Deployment): Promise<void> {
  await deployment.pgswarm('cutover', 'shop', '--cancel', '--yes', '--wait=30');
  await deployment.clear();
  const services = await deployment.docker(['service', 'ls', '--format={{.Name}}']);
  if (services.includes(SHOP.service)) await deployment.docker(['service', 'rm', SHOP.service]);
  await eventually(async () => await deployment.docker(['network', 'rm', SHOP.network]));
}

/** `examples/import.yaml`, with ports for clients outside the Swarm. */
export const writeImportFile = (deployment: Deployment, more = ''): string =>
  deployment.directFile(
    'import.yaml',
    readFileSync(join(ROOT, 'examples/import.yaml'), 'utf8')
      .replaceAll(/(hostname: n\d \})/g, '$1, port: 5462')
      .replace('  endpoint:\n', `$&    port: ${SHOP.endpointPort}\n    pooling: none\n`) + more,
  );
