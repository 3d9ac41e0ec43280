/** Where the copy off site is, and how it is got at. */

/** Exactly one of `s3` and `volume`. */
export interface RemoteSpec {
  readonly s3?: S3Place;
  /** Docker volume on every server's node, which leads to another place. */
  readonly volume?: string;
  /** Docker secret with the keys. */
  readonly secret: string;
}

export interface S3Place {
  readonly bucket: string;
  /** Absent: Amazon's own, of the region. */
  readonly endpoint?: string;
  readonly region: string;
  /** Absent: names begin with that of the cluster. */
  readonly prefix?: string;
  /** Path style if absent. */
  readonly addressing?: 'path' | 'virtual-host';
}

export const s3Endpoint = ({ endpoint, region }: S3Place): string =>
  endpoint?.replace(/\/+$/, '') ?? `https://s3.${region}.amazonaws.com`;
