import {
  parseAllowlists,
  type SpecRestrictions,
} from '../../src/core/reconcile/cluster-file/allowlists';

/** The restrictions of an installation with these `--allow-…` options and no clusters. */
export const restrictions = (
  options: Parameters<typeof parseAllowlists>[0] = {},
  ports: readonly number[] = [],
): SpecRestrictions => ({
  ...parseAllowlists(options, ports),
  operatorImage: 'pgswarm:dev',
  ownClusters: [],
  otherClusters: [],
});
