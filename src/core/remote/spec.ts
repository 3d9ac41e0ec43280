/** The location of the off-site copy and the credentials for accessing it. */

/** The off-site destination. Exactly one of `s3` and `volume` is set. */
export interface RemoteArchiveSpec {
  readonly s3?: S3Location;
  /** A Docker volume that is backed by off-site storage and exists on every server's node. */
  readonly volume?: string;
  /** The Docker secret that contains the encryption keys and credentials. */
  readonly secret: string;
  /** The upload rate limit. If absent, there is no limit. */
  readonly bytesPerSecondMax?: number;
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
