/** Settings that take effect only after a restart. */
import { type ServerView } from '../situation';

/** The limits that a standby can lower, with a restart, only after its primary has lowered them. */
export const deferredParameters = ({ report }: ServerView): readonly string[] =>
  report?.settings?.heldBack ?? [];

/** The settings that take effect at the server's next restart. */
export const pendingRestartParameters = ({ asPrimary, asStandby }: ServerView): readonly string[] =>
  asPrimary?.pendingRestart ?? asStandby?.pendingRestart ?? [];
