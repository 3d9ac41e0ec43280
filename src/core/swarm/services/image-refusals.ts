/**
 * Interprets what a server refuses in the light of its image. Settings reach the servers at once, but
 * the image that they need arrives last on the primary.
 */
import { findDeclaringDatabase } from '../../databases/preloading';
import { type Report } from '../../model/protocol';
import { type ClusterView, type ServerView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { hasWantedImage } from './collation-change';
import { isContainerBeingReplaced } from './drift';

/** The container that a service update replaces keeps reporting until it has stopped. */
export const mayHaveOldImage = (server: ServerView, view: ClusterView): boolean =>
  !hasWantedImage(server, view) || isContainerBeingReplaced(server, view);

/**
 * Only the new image can judge the new settings. A server that refuses them must not count as failed, or
 * its update would skip the checks that protect a working server. Only a primary that cannot start keeps
 * its problem, so that it is updated first.
 */
export function interpretRefusals(server: ServerView, view: ClusterView): Report | null {
  const { report } = server;
  const refusal = report?.problem?.reason === 'ParameterRefused' ? report.problem : null;
  if (report === null || (refusal ?? report.settings?.refused) == null) return report;
  if (!mayHaveOldImage(server, view)) {
    const message = describeMissingExtension(refusal?.message ?? '', view.spec);
    return refusal && message !== null ? { ...report, problem: { ...refusal, message } } : report;
  }
  const isDown =
    report.currentAssignment?.task === 'primary' && report.postgres.state === 'stopped';
  const pending = refusal && isDown ? { ...refusal, reason: 'UpdatePending' as const } : null;
  return {
    ...report,
    ...(refusal && { problem: pending }),
    ...(report.settings && { settings: { ...report.settings, refused: null } }),
  };
}

export const describeImageFix = ({ image, cluster }: Spec): string =>
  `Set spec.image to an image that has it${image === null ? `, or install the operators with one and run: pgswarm upgrade ${cluster}` : ''}`;

const MISSING = /could not access file "([\w-]+)"|extension "([\w-]+)" is not available/;

/** Returns null unless PostgreSQL's error means that the image lacks a declared extension. */
export function describeMissingExtension(error: string, spec: Spec): string | null {
  const [, library, name = library] = MISSING.exec(error) ?? [];
  return name === undefined || findDeclaringDatabase(spec.databases, name) === undefined
    ? null
    : `the image lacks the extension ${name}, which spec.databases declares. ${describeImageFix(spec)}`;
}
