/** Names that described a mechanism which no longer exists, so that they could never appear again. */
const RETIRED = [
  // These fields were optional.
  /\.selfRenewal is gone/,
  /\bisSelfRenewalOver is gone/,
  // Only pgswarm's own CLI reads the observation, and it does not need these.
  /observation\.grants\[\]\.(taskId|isConnected|isExitLate) is gone/,
  /^rules \/ "(failover-needs-proof|contract-self-renewal)" is gone/,
];

export const withoutRetired = (losses: readonly string[]): readonly string[] =>
  losses.filter((loss) => !RETIRED.some((pattern) => pattern.test(loss)));
