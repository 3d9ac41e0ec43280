/** Settings that take effect only after a restart. */
import { type ServerView } from '../../model/situation';

/**
 * The parameters, such as `max_connections`, that a standby cannot lower until the primary has
 * lowered them.
 */
export const deferredParameters = ({ report }: ServerView): readonly string[] =>
  report?.settings?.heldBack ?? [];

/** The settings that take effect at the server's next restart. */
export const pendingRestartParameters = ({ asPrimary, asStandby }: ServerView): readonly string[] =>
  asPrimary?.pendingRestart ?? asStandby?.pendingRestart ?? [];
