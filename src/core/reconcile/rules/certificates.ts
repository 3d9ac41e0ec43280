/** Reports problems with the TLS certificate configured in the spec. */
import { type ServerView } from '../../model/situation';
import { rule, type Rule } from './rule';

export const certificateRules: readonly Rule[] = [
  rule<ServerView>({
    id: 'certificate-unusable',
    about: 'The secret named by `spec.tls.secret` does not contain a usable certificate.',
    when: ({ servers }) =>
      servers.find(({ report }) => report?.certificateProblem !== undefined) ?? null,
    because: ({ name, report }) => `${name}: ${report?.certificateProblem ?? ''}`,
    condition: { type: 'UpToDate', reason: 'CertificateUnusable' },
  }),
];
