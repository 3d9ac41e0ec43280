/**
 * The deliberate differences from the previous release.
 *
 * These inputs are now refused. The recorded contract has none of them, so they need no pattern:
 *
 * - Files and secrets that are not UTF-8, including cluster files in UTF-16.
 * - An off-site secret with a misspelled name or with several profiles.
 * - For `load`: handwritten scripts, data-only dumps, psql commands that pg_dump does not write, and
 *   dumps that were re-encoded.
 */
const RETIRED = [
  // These defaults changed for new clusters. `specsRead` shows that existing clusters keep theirs.
  /^spec\.(network\.publishPorts|endpoint\.pooling|tls\.mode|backup\.retention) was .* by default/,
  // These fields were optional.
  /\.selfRenewal is gone/,
  /\bisSelfRenewalOver is gone/,
  // Only pgswarm's own CLI reads the observation, and it does not need these.
  /observation\.grants\[\]\.(taskId|isConnected|isExitLate) is gone/,
  /^rules \/ "(failover-needs-proof|contract-self-renewal)" is gone/,
  // These concerned only servers older than 0.5.0, for which `servers-too-old` now stops all changes.
  /"(endpoint-too-old|TargetPromised)" is gone/,
];

export const withoutRetired = (losses: readonly string[]): readonly string[] =>
  losses.filter((loss) => !RETIRED.some((pattern) => pattern.test(loss)));
