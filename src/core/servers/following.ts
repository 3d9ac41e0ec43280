/** Whether a standby replicates as declared. */
import { isFed } from '../replication/cascade';
import { isKeepingUp, isDelayed } from '../replication/delayed';
import { type ServerView, type View } from '../situation';

/** A delayed standby need not stream; it only has to keep up with the archive. */
export const isFollowing = (server: ServerView, view: View): boolean =>
  isDelayed(server.spec) ? isKeepingUp(server, view) : isFed(server, view);
