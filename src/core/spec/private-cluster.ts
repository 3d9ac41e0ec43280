/** Whether a cluster, or its file, publishes no port on any node. */
export const isPrivateCluster = (spec: {
  readonly network?: { readonly publishPorts?: boolean | undefined } | undefined;
}): boolean => spec.network?.publishPorts === false;
