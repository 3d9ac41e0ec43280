/** The location of the off-site copy and the credentials for accessing it. */

/** The off-site destination. Exactly one of `s3`, `sftp`, `azure` and `volume` is set. */
export interface RemoteArchiveSpec {
  readonly s3?: S3Location;
  readonly sftp?: SftpLocation;
  readonly azure?: AzureLocation;
  /** A Docker volume that is backed by off-site storage and exists on every server's node. */
  readonly volume?: string;
  /** The Docker secret that contains the encryption keys and credentials. */
  readonly secret: string;
  /** The upload rate limit. If absent, there is no limit. */
  readonly bytesPerSecondMax?: number;
  /** If absent, the store keeps what the archive volumes keep. */
  readonly retention?: OffSiteRetentionSpec;
}

/** `keep` and `maxAgeMs` retain backups with their WAL. The tiers retain only backups. */
export interface OffSiteRetentionSpec {
  readonly keep: number | null;
  readonly maxAgeMs: number | null;
  readonly daily?: number;
  readonly weekly?: number;
  readonly monthly?: number;
  /** Set by `mergeOffSiteRetention`. See `RetentionRules`. */
  readonly keepsAbandoned?: true;
}

export interface SftpLocation {
  readonly host: string;
  readonly port: number;
  readonly user: string;
  readonly path: string;
  readonly hostKey: string;
}

export interface AzureLocation {
  readonly account: string;
  readonly container: string;
  readonly endpoint?: string;
  readonly prefix?: string;
}

export interface S3Location {
  readonly bucket: string;
  /** The S3 endpoint URL. Defaults to the Amazon S3 endpoint for the region. */
  readonly endpoint?: string;
  readonly region: string;
  /** An optional prefix for object names. Without it, names start with the cluster name. */
  readonly prefix?: string;
  /** The S3 addressing style. Defaults to `path`. */
  readonly addressing?: 'path' | 'virtual-host';
}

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

/** Whether a server older than 0.4.0 would write to the wrong place, or delete too much. */
export const usesExtendedOffSiteSettings = (spec: RemoteArchiveSpec | undefined): boolean =>
  (spec?.sftp ?? spec?.azure ?? spec?.retention) !== undefined;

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
