/** Interprets the location of the off-site copy. */
import {
  type AzureLocation,
  type RemoteArchiveSpec,
  type S3Location,
} from '../../model/types/off-site';

export const s3Endpoint = ({ endpoint, region }: S3Location): string =>
  endpoint?.replace(/\/+$/, '') ?? `https://s3.${region}.amazonaws.com`;

export const azureEndpoint = ({ endpoint, account }: AzureLocation): string =>
  endpoint?.replace(/\/+$/, '') ?? `https://${account}.blob.core.windows.net`;

/** Accepts a line of `ssh-keyscan`, `known_hosts` or a `.pub` file. */
export function parseHostKey(line: string): { readonly type: string; readonly key: string } | null {
  const [, type, key] =
    /(?:^|\s)(ssh-ed25519|ssh-rsa|ecdsa-sha2-nistp\d{3})\s+(AAAA[\w+/]{40,}=*)(?:\s|$)/.exec(
      line,
    ) ?? [];
  return type === undefined || key === undefined ? null : { type, key };
}

const locationOf = ({ s3, sftp, azure, volume }: Partial<RemoteArchiveSpec> = {}): string =>
  JSON.stringify([
    s3 && [s3Endpoint(s3), s3.bucket, s3.prefix],
    sftp && [sftp.host, sftp.path],
    azure && [azureEndpoint(azure), azure.container, azure.prefix],
    volume,
  ]);

export const isOffSiteLocationLeft = (
  before: RemoteArchiveSpec | undefined,
  after: RemoteArchiveSpec | undefined,
): boolean => before !== undefined && locationOf(before) !== locationOf(after);
