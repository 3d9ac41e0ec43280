/** Predicates for waiting on instance manager reports. */
import { type Report } from '../../../src/core/model/protocol';
import { isStreaming as streams } from '../../../src/instance/postgres/stream-failures';

export const isPrimary = ({ postgres }: Report): boolean => postgres.state === 'primary';

export const isStreaming = ({ postgres }: Report): boolean =>
  postgres.state === 'standby' && streams(postgres);

const timelineOf = ({ postgres }: Report): number | null =>
  'timeline' in postgres ? postgres.timeline : null;

/** Also compares timelines, because streaming restarts when a standby reaches a timeline switch. */
export const isFollowing =
  (primary: Report) =>
  (report: Report): boolean =>
    isStreaming(report) && timelineOf(report) === timelineOf(primary);
