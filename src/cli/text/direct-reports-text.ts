/** Formats what the servers report about themselves while the Swarm's store is unavailable. */
import { type PostgresReport } from '../../core/model/protocol';
import { type DirectReport } from '../ports';
import { formatTable } from './output';

const HEAD = ['SERVICE', 'STATE', 'TERM', 'TL', 'LSN', 'STANDBYS'];
const STATE_COLUMN = 1;

export const formatDirectReports = (reports: readonly DirectReport[]): string =>
  [
    'The Swarm is not answering, so these are the reports of the servers themselves. Servers on unreachable nodes may be missing.',
    '',
    formatTable(
      HEAD,
      reports.toSorted((a, b) => a.service.localeCompare(b.service)).map(toRow),
      STATE_COLUMN,
    ),
  ].join('\n');

function toRow(direct: DirectReport): readonly string[] {
  if (!('report' in direct)) return [direct.service, 'not responding', '-', '-', '-', '-'];
  const { postgres, problem, currentAssignment } = direct.report;
  return [
    direct.service,
    problem === null ? postgres.state : `${postgres.state}: ${problem.message}`,
    String(currentAssignment?.term ?? '-'),
    ...describePosition(postgres),
  ];
}

function describePosition(postgres: PostgresReport): readonly string[] {
  if (postgres.state === 'primary') {
    const standbys = postgres.standbys.map(({ server, state }) => `${server} (${state})`);
    return [String(postgres.timeline), postgres.lsn, standbys.join(', ') || 'none'];
  }
  if (postgres.state === 'standby') {
    return [String(postgres.timeline), postgres.receivedLsn ?? postgres.replayedLsn, '-'];
  }
  return postgres.state === 'stopped' && postgres.control !== null
    ? [String(postgres.control.timeline), postgres.control.endLsn, '-']
    : ['-', '-', '-'];
}
