/** Settings that take effect only after a restart. */
import { type ServerView } from '../situation';

/** Limits that a standby takes over with its next restart, once its primary has them so low. */
export const heldBackOn = ({ report }: ServerView): readonly string[] =>
  report?.settings?.heldBack ?? [];

/** Settings that it takes over with its next restart. */
export const pendingOf = ({ asPrimary, asStandby }: ServerView): readonly string[] =>
  asPrimary?.pendingRestart ?? asStandby?.pendingRestart ?? [];
