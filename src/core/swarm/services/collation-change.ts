/**
 * Keeps a cluster from moving to an image that could sort its indexes differently, until a user accepts
 * that. The image check compares the collation libraries before anything stops. Servers of 0.5.0 do not
 * report theirs, so the versions that the first updated standby finds are compared as well.
 */
import { formatNameList } from '../../postgres/contents';
import { type ClusterView, type ServerView } from '../../model/situation';
import { isSameImage, readServiceImage } from './image';

export const getWantedImage = ({ spec, state }: ClusterView): string | null =>
  spec.image ?? state.image;

const isAccepted = (view: ClusterView): boolean =>
  view.state.collationChangeImage !== null &&
  view.state.collationChangeImage === getWantedImage(view);

export const isCollationLibrary = (name: string): boolean => /^(?:glibc |libicu)/.test(name);

/** While the primary's contents are unknown, as after a reboot, the running checks keep their list. */
export function listRequiredCollationLibraries(view: ClusterView): readonly string[] {
  if (isAccepted(view)) return [];
  const contents = view.primary?.lastReport?.contents;
  if (contents !== undefined) return contents.collationLibraries ?? [];
  const checked = (view.swarm?.imageChecks ?? []).flatMap(({ files = [] }) => files);
  return [...new Set(checked.filter(isCollationLibrary))];
}

export const describeCollationChoice = ({ spec }: ClusterView): string =>
  `To continue, run \`pgswarm upgrade ${spec.cluster} --accept-collation-change\`, and after the update rebuild the indexes that the status lists. Queries can miss rows until then`;

export function hasWantedImage({ service }: ServerView, view: ClusterView): boolean {
  const [image, wanted] = [readServiceImage(service ?? undefined), getWantedImage(view)];
  return image === null || wanted === null || isSameImage(image, wanted);
}

/** A plan has no image checks, and assumes that the image is suitable. */
function isPrimaryAtRisk(view: ClusterView): boolean {
  const { primary, swarm } = view;
  if (primary === null || swarm?.imageChecks === undefined || isAccepted(view)) return false;
  const libraries = primary.lastReport?.contents?.collationLibraries;
  return !hasWantedImage(primary, view) && libraries?.length !== 0;
}

/** Describes a mismatch that an updated standby has found, and that the primary does not have. */
export function describeCollationChange(view: ClusterView): string | null {
  if (!isPrimaryAtRisk(view)) return null;
  const known = (view.primary?.lastReport?.contents?.collations ?? []).flatMap(
    ({ database, changed }) => changed.map((each) => JSON.stringify([database, each])),
  );
  for (const server of view.servers.filter((each) => hasWantedImage(each, view))) {
    const found = server.lastReport?.contents?.collations.find(
      ({ database, changed, indexes }) =>
        indexes.count > 0 &&
        changed.some((each) => !known.includes(JSON.stringify([database, each]))),
    );
    if (found === undefined) continue;
    return `the new image on ${server.name} changes the collation version of indexes in database ${found.database} (${formatNameList(found.indexes)}). ${describeCollationChoice(view)}`;
  }
  return null;
}

/** Returns why no further server may get the new image, and the primary may not move to it; or null. */
export function findCollationBlocker(view: ClusterView): string | null {
  if (!isPrimaryAtRisk(view)) return null;
  const unknown = view.servers.find(
    (each) =>
      each.report?.contents === undefined &&
      (each.asPrimary !== null ||
        (each.asStandby !== null && each.asStandby.isWarm !== true && hasWantedImage(each, view))),
  );
  return (
    describeCollationChange(view) ??
    (unknown === undefined
      ? null
      : `${unknown.name} has not checked its collation versions yet. If WorkersHealthy shows that it cannot, run: pgswarm upgrade ${view.spec.cluster} --accept-collation-change`)
  );
}
