/** Earlier releases, oldest first. The current code must stay compatible with each of them. */
export const RELEASES = [
  { version: '0.1.0', commit: '85c48f7' },
  // This commit's package.json still contains the version 0.1.0.
  { version: '0.2.0', commit: 'aa268c9' },
  { version: '0.3.0', commit: '8de7d24d' },
  { version: '0.4.0', commit: '6e0003d5' },
] as const;

export type Release = (typeof RELEASES)[number];
export type ReleaseVersion = Release['version'];

/** The releases that are upgraded on a Swarm, which is slow. Stored fixtures cover all of them. */
export const UPGRADED_RELEASES: readonly Release[] = [RELEASES[0], RELEASES.at(-1)!];

/** The versions of the given release and of all later ones. */
export const versionsSince = (first: ReleaseVersion): readonly ReleaseVersion[] => {
  const versions = RELEASES.map(({ version }) => version);
  return versions.slice(versions.indexOf(first));
};
