/**
 * Checks when the user-supplied certificate in `tls.secret` expires, because pgswarm cannot renew
 * it.
 */
import { checkRunningServers, createMissingMeasurementResult } from '../../model/evidence';
import {
  createFailedResult,
  createPassedResult,
  createNotConfiguredResult,
  type ConditionCheck,
} from '../../model/condition-result';

/**
 * How long before expiry to warn. ACME clients usually renew 30 days before expiry, so a
 * certificate that is renewed on time never triggers the warning.
 */
const EXPIRY_WARNING_MS = 14 * 86_400_000;

export const checkCertificateValid: ConditionCheck = (view) => {
  if (view.spec.tls.secret === undefined) {
    return createNotConfiguredResult('no user-supplied certificate is configured');
  }
  const [first] = view.servers
    .flatMap(({ report }) => report?.certificateExpiresAt ?? [])
    .toSorted();
  const leftMs =
    first === undefined ? Infinity : Date.parse(first) - Date.parse(view.situation.now);
  const expiry = `the certificate ${leftMs <= 0 ? 'expired' : 'expires'} at ${first ?? ''}`;
  if (leftMs < EXPIRY_WARNING_MS) {
    return createFailedResult(
      leftMs <= 0 ? 'CertificateExpired' : 'CertificateExpiring',
      `${expiry}; store its replacement in a new secret and update tls.secret`,
    );
  }
  return (
    checkRunningServers(view, (report) => {
      const { server, certificateProblem: problem, certificateExpiresAt: expiresAt } = report;
      if (problem !== undefined) {
        return createFailedResult('CertificateUnusable', `${server}: ${problem}`);
      }
      return expiresAt === undefined
        ? createMissingMeasurementResult(report, 'when its certificate expires')
        : null;
    }) ?? createPassedResult(expiry)
  );
};
