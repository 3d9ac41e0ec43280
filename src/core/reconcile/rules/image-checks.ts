/** Rules that check for a new image on the nodes. See `core/swarm/services/image-checks.ts`. */
import { type ObservedImageCheck } from '../../model/observation';
import { describeMissingImageFix } from '../../swarm/servers/unresponsive';
import {
  buildImageCheckService,
  findImageCheck,
  isCheckFor,
  listNeededImages,
  type NeededImage,
} from '../../swarm/services/image-checks';
import { rule, type Rule } from './rule';
import { isDiskCheckNeeded } from '../../swarm/storage/archive-disk';
import {
  describeCollationChange,
  describeCollationChoice,
  isCollationLibrary,
} from '../../swarm/services/collation-change';
import { describeMissingFile, findMissingFile } from '../../swarm/services/image-requirements';
import { describeImageFix } from '../../swarm/services/image-refusals';
import { type ClusterView } from '../../model/situation';
import { type DesiredService } from '../../model/steps';
import { isSettingsCheckFor, listSettingsChecks } from '../../swarm/services/settings-checks';
import { nonEmpty } from '../../base/objects';

function describeUnsuitableImage(view: ClusterView): string | null {
  for (const needed of listNeededImages(view)) {
    const check = findImageCheck(view, needed);
    const missing = check?.isRunning === false ? describeMissingFile(check) : null;
    if (check === undefined || missing === null) continue;
    const isCollation = isCollationLibrary(findMissingFile(check) ?? '');
    return `no server is restarted, because the image ${needed.image} on ${needed.hostname} lacks ${missing}. ${isCollation ? describeCollationChoice(view) : describeImageFix(view.spec)}`;
  }
  return null;
}

interface PendingCheck extends NeededImage {
  readonly error: string | null;
}

export const imageCheckRules: readonly Rule[] = [
  rule<readonly ObservedImageCheck[]>({
    id: 'image-check-end',
    about:
      'Removes an image check or disk check once its node has been updated, or the image is no longer wanted.',
    when: (view) => {
      const checks = view.desired === null ? [] : (view.swarm?.imageChecks ?? []);
      const isNeeded = (check: ObservedImageCheck): boolean =>
        listNeededImages(view).some((each) => isCheckFor(check, each)) ||
        listSettingsChecks(view).some((each) => isSettingsCheckFor(check, each)) ||
        isDiskCheckNeeded(check, view);
      return nonEmpty(checks.filter((check) => !isNeeded(check)));
    },
    because: () => 'an image check or disk check is no longer needed',
    steps: (checks) => checks.map(({ id, name }) => ({ kind: 'remove-service', id, name })),
  }),
  rule<readonly NeededImage[]>({
    id: 'image-check-begin',
    about:
      'Starts an idle container with a new image on each node, before any server is stopped for it.',
    when: (view) =>
      nonEmpty(listNeededImages(view).filter((each) => findImageCheck(view, each) === undefined)),
    because: (needed) =>
      `checking for the new image on ${needed.map(({ hostname }) => hostname).join(', ')}`,
    steps: (needed, { spec }) =>
      needed.map((each) => ({
        kind: 'create-service',
        service: buildImageCheckService(spec.cluster, each),
      })),
  }),
  rule<readonly DesiredService[]>({
    id: 'settings-check-begin',
    about:
      'Starts an idle container with new resource or logging settings, before a server is stopped for them.',
    when: (view) =>
      nonEmpty(
        listSettingsChecks(view).filter(
          ({ name }) => view.swarm?.imageChecks?.some((check) => check.name === name) === false,
        ),
      ),
    because: (services) =>
      `checking the new container settings on ${services.map(({ server }) => server).join(', ')}`,
    steps: (services) => services.map((service) => ({ kind: 'create-service', service })),
  }),
  rule<string>({
    id: 'image-unsuitable',
    about:
      "The new image cannot run the cluster's data, so all servers and endpoints keep the old one.",
    when: describeUnsuitableImage,
    condition: { type: 'UpToDate', reason: 'ImageUnsuitable' },
  }),
  rule<string>({
    id: 'image-changes-collations',
    about: 'An updated standby has found different collation versions, so the update stops.',
    when: describeCollationChange,
    because: (change) => `the update has stopped, because ${change}`,
    condition: { type: 'UpToDate', reason: 'ImageUnsuitable' },
  }),
  rule<PendingCheck>({
    id: 'image-check-waits',
    about: 'A node does not have the new image yet, so all servers and endpoints keep the old one.',
    when: (view) => {
      const pending = listNeededImages(view).flatMap((needed) => {
        const check = findImageCheck(view, needed);
        return check === undefined || check.isRunning || describeMissingFile(check) !== null
          ? []
          : [{ ...needed, error: check.error }];
      });
      return pending.find(({ error }) => error !== null) ?? pending[0] ?? null;
    },
    because: ({ hostname, image, error }) =>
      error === null
        ? `waiting for ${hostname} to start the image ${image}`
        : `the update is postponed because ${hostname} could not start the image ${image}: ${error}; ${describeMissingImageFix(image, hostname)}`,
    condition: ({ error }) => ({
      type: 'UpToDate',
      reason: error === null ? 'UpdatePending' : 'ImageUnavailable',
    }),
  }),
];
