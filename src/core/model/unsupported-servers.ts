/**
 * Servers older than 0.5.0. `pgswarm upgrade` refuses to replace the operators while there is one,
 * but a stack deployment does not. The operator then renews the primary's lease and changes nothing,
 * so no other code needs to know what such a server omits or ignores.
 */
import { PROTOCOL_0_5_0, type Report } from './protocol';
import { type ClusterView, type ServerView } from './situation';

/** Release 0.1.0 reports no protocol version. */
export const isSupportedReport = ({ protocol = 1 }: Partial<Report>): boolean =>
  protocol >= PROTOCOL_0_5_0;

/** Treats the measurements of an unsupported server as unknown, because it omits required fields. */
export const withoutUnsupportedFields = (report: Report): Report =>
  isSupportedReport(report) ? report : { ...report, protocol: 1, workers: [], archive: null };

/** A server that has stopped reporting may still be running, so its last report counts. */
export const isUnsupported = ({ lastReport }: ServerView): boolean =>
  lastReport !== null && !isSupportedReport(lastReport);

export const listUnsupportedServers = ({ servers }: ClusterView): readonly string[] =>
  servers.filter(isUnsupported).map(({ name }) => name);
