/** Whether a standby replicates as declared. */
import { isFed } from '../replication/cascade';
import { isKeepingUp, isDelayed } from '../replication/delayed';
import { type ServerView, type View } from '../situation';

/** It does what is asked of it: one that is delayed on purpose need not stream. */
export const isFollowing = (server: ServerView, view: View): boolean =>
  isDelayed(server.spec) ? isKeepingUp(server, view) : isFed(server, view);
