/** State transitions for a cluster's members. */
import { type ClusterState } from '../../model/state';
import { unregisterVolume } from './roles';

/** Ends a removed server's membership. A later server with the same name counts as new. */
export const releaseMember = (state: ClusterState, server: string): ClusterState => ({
  ...unregisterVolume(state, server),
  members: (state.members ?? []).filter(({ name }) => name !== server),
});
