/** The release whose interface the current code must keep, and from which it must upgrade. */
export const PREVIOUS_RELEASE = { version: '0.5.0', commit: '1425311e' } as const;

/** All releases, oldest first. The current code must open the data that each of them stored. */
const VERSIONS = ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0'] as const;

export type ReleaseVersion = (typeof VERSIONS)[number];

/** The versions of the given release and of all later ones. */
export const versionsSince = (first: ReleaseVersion): readonly ReleaseVersion[] =>
  VERSIONS.slice(VERSIONS.indexOf(first));
