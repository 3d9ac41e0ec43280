/** Reports the clusters that keep defaults from before version 0.6.0. */
import { type DiagnosticData } from './diagnostics';
import { joinWithAnd, type DoctorFinding } from '../../model/doctor-finding';

export const checkFormerDefaults = ({
  clusters,
}: Pick<DiagnosticData, 'clusters'>): readonly DoctorFinding[] =>
  clusters.flatMap(({ cluster, currentDefaultLines: lines = [] }) =>
    lines.length === 0
      ? []
      : {
          severity: 'warning',
          code: 'FormerDefaults',
          what: `Cluster ${cluster} keeps the defaults from before version 0.6.0.`,
          why: 'The current defaults are safer, but they can disconnect clients and delete old backups.',
          remedy: `Add ${joinWithAnd(lines.map((line) => `\`${line}\``))} to \`spec\` in its cluster file, and check the effect with \`pgswarm plan\`.`,
        },
  );
