/** The deliberate differences from the previous release. */
const RETIRED = [
  // These defaults changed for new clusters. `specsRead` shows that existing clusters keep theirs.
  /^spec\.(network\.publishPorts|endpoint\.pooling|tls\.mode|backup\.retention) was .* by default/,
  // These fields were optional.
  /\.selfRenewal is gone/,
  /\bisSelfRenewalOver is gone/,
  // Only pgswarm's own CLI reads the observation, and it does not need these.
  /observation\.grants\[\]\.(taskId|isConnected|isExitLate) is gone/,
  /^rules \/ "(failover-needs-proof|contract-self-renewal)" is gone/,
];

export const withoutRetired = (losses: readonly string[]): readonly string[] =>
  losses.filter((loss) => !RETIRED.some((pattern) => pattern.test(loss)));
