/** OpenSSH and Azurite on loopback, as test/object-stores.sh installs them. */
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chownSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join, resolve } from 'node:path';
import {
  ContainerClient,
  ContainerSASPermissions,
  StorageSharedKeyCredential,
} from '@azure/storage-blob';
import { runAs } from '../integration/support/instance-process';
import { eventually } from './eventually';
import { freePort } from './free-port';
import { type AzureLocation, type SftpLocation } from '../../src/core/model/types/off-site';

interface StoreServer<Location> {
  readonly location: Location;
  readonly secret: string;
  readonly close: () => void;
}

const BUILD = resolve(__dirname, '../../.build');

const untilListening = (port: number): Promise<void> =>
  eventually(async () => {
    const socket = connect(port, '127.0.0.1');
    await once(socket, 'connect');
    socket.destroy();
  });

/** The server runs as the user postgres. `secret` has the credentials. */
export async function startSftpServer(
  cwd: string,
): Promise<StoreServer<SftpLocation> & { read: (name: string) => string }> {
  const { uid = 0, gid = 0 } = runAs() ?? {};
  const [port, path] = [await freePort(), join(cwd, 'store')];
  mkdirSync(path);
  for (const each of [cwd, path]) chownSync(each, uid, gid);
  for (const [name, type, passphrase] of [
    ['host', 'ed25519', ''],
    ['rsa', 'rsa', ''],
    ['ecdsa', 'ecdsa', ''],
    ['user', 'ed25519', 'a phrase'],
  ] as const) {
    execFileSync(
      join(BUILD, 'openssh/bin/ssh-keygen'),
      ['-q', '-t', type, '-N', passphrase, '-f', name],
      { cwd, uid, gid },
    );
  }
  const settings = [
    ...[
      `ListenAddress 127.0.0.1:${port}`,
      `HostKey ${cwd}/host`,
      `HostKey ${cwd}/rsa`,
      `AuthorizedKeysFile ${cwd}/user.pub ${cwd}/rsa.pub ${cwd}/ecdsa.pub`,
    ],
    ...['StrictModes no', 'PidFile none', 'PerSourcePenalties no', 'Subsystem sftp internal-sftp'],
  ];
  writeFileSync(join(cwd, 'config'), settings.join('\n'));
  const server = spawn(join(BUILD, 'openssh/bin/sshd'), ['-D', '-f', join(cwd, 'config')], {
    uid,
    gid,
    stdio: 'ignore',
  });
  await untilListening(port);
  const read = (name: string): string => readFileSync(join(cwd, name), 'utf8');
  return {
    location: { host: '127.0.0.1', port, user: 'postgres', path, hostKey: read('host.pub') },
    secret: `passphrase = a phrase\n${read('user')}`,
    read,
    close: () => server.kill(),
  };
}

export async function startAzurite(
  cwd: string,
): Promise<
  StoreServer<AzureLocation> & { port: number; sasSecret: string; container: ContainerClient }
> {
  const [port, account, key] = [await freePort(), 'pgswarm', randomBytes(64).toString('base64')];
  const options = [
    '--silent',
    '--disableTelemetry',
    '--skipApiVersionCheck',
    '--blobHost',
    '127.0.0.1',
    '--blobPort',
    String(port),
  ];
  const server = spawn(
    process.execPath,
    [join(BUILD, 'azurite/node_modules/.bin/azurite-blob'), ...options],
    {
      ...{ cwd, stdio: 'ignore', env: { AZURITE_ACCOUNTS: `${account}:${key}` } },
    },
  );
  await untilListening(port);
  const endpoint = `http://127.0.0.1:${port}/${account}`;
  const container = new ContainerClient(
    `${endpoint}/backups`,
    new StorageSharedKeyCredential(account, key),
  );
  await container.create();
  const signed = await container.generateSasUrl({
    permissions: ContainerSASPermissions.parse('rwdl'),
    expiresOn: new Date(Date.now() + 3_600_000),
  });
  return {
    location: { account, container: 'backups', endpoint, prefix: 'swarm-1' },
    ...{ port, secret: `account-key = ${key}`, sasSecret: `sas-token = ${new URL(signed).search}` },
    container,
    close: () => server.kill('SIGKILL'),
  };
}
