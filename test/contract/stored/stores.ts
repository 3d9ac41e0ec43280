/** Serves the off-site folder of a volume fixture as a volume, over SFTP or as an Azure container. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { type RemoteArchiveSpec } from '../../../src/core/model/types/off-site';
import { startAzurite, startSftpServer } from '../../support/store-servers';

export type StoreKind = 'volume' | 'sftp' | 'azure';

export interface ServedFolder {
  readonly location: Pick<RemoteArchiveSpec, StoreKind>;
  /** The lines of the off-site secret that grant access. */
  readonly credentials: string;
  readonly list: () => Promise<readonly string[]>;
  /** Copies the objects into the folder, if the server keeps them elsewhere. */
  readonly download?: () => Promise<void>;
  readonly close?: () => void;
}

export const listFiles = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => relative(folder, join(entry.parentPath, entry.name)));

/** The server keeps its own files in `home`. */
export async function serveFolder(
  kind: StoreKind,
  folder: string,
  home: string,
): Promise<ServedFolder> {
  if (kind === 'azure') return await serveAsContainer(folder, home);
  const list = (): Promise<readonly string[]> => Promise.resolve(listFiles(folder));
  if (kind === 'volume') return { location: { volume: 'off-site' }, credentials: '', list };
  const { location, secret, close } = await startSftpServer(home);
  return { location: { sftp: { ...location, path: folder } }, credentials: secret, list, close };
}

/** Uses only Azure's own client, so that the fixture does not depend on the code under test. */
async function serveAsContainer(folder: string, home: string): Promise<ServedFolder> {
  const { location, secret, container, close } = await startAzurite(home);
  for (const name of listFiles(folder)) {
    await container.getBlockBlobClient(name).uploadFile(join(folder, name));
  }
  const list = async (): Promise<readonly string[]> => {
    const names: string[] = [];
    for await (const { name } of container.listBlobsFlat()) names.push(name);
    return names;
  };
  const download = async (): Promise<void> => {
    for (const name of await list()) {
      mkdirSync(dirname(join(folder, name)), { recursive: true });
      writeFileSync(join(folder, name), await container.getBlobClient(name).downloadToBuffer());
    }
  };
  return { location: { azure: location }, credentials: secret, list, download, close };
}
