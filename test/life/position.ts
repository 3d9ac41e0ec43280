/** Reads the primary's position for the client's log. */
import { parseTimelineHistory } from '../../src/core/postgres/timelines';
import { type Life } from './life';
import { withPosition } from './model/client-log';

const POSITION = `select lsn::text, timeline, pg_read_file('pg_wal/' || timeline || '.history', true) as history
  from pg_current_wal_flush_lsn() lsn, left(pg_walfile_name(lsn), 8) timeline`;

/** The primary must have the model's data. Only a hunt keeps the log. */
export async function notePosition(life: Life): Promise<void> {
  if (life.layout === null) return;
  const [row] = await life.place.sessions.query(life.primary, 'postgres', POSITION);
  const { lsn, timeline, history } = row as {
    lsn: string;
    timeline: string;
    history: string | null;
  };
  const lineage = {
    timeline: Number.parseInt(timeline, 16),
    history: parseTimelineHistory(history ?? ''),
  };
  life.model = withPosition(life.model, lineage, lsn);
}
