/**
 * A restored cluster may run beside its source. Its subscriptions would then consume changes that the
 * source needs, and its scheduled jobs would act on other systems a second time. Both are therefore
 * held until the user declares that the copy replaces the original.
 */
import { userParameters } from '../../databases/settings';
import { type InstanceSettings } from '../../model/protocol';
import { type ClusterView } from '../../model/situation';
import { type Spec } from '../../model/spec/spec';
import { type ClusterState } from '../../model/state';
import { withoutSchedulers } from '../../databases/schedulers';

export const replacesOriginal = ({ bootstrap }: Spec): boolean =>
  bootstrap?.replacesOriginal ?? bootstrap?.restore?.lostAt !== undefined;

/**
 * Records the hold together with the first primary. Removing `bootstrap` from the file therefore does
 * not end it, and a copy that an earlier release restored is never held.
 */
export function withCopyHold(first: ClusterState, spec: Spec): ClusterState {
  const { lastChange, predecessor, systemIdentifier } = first;
  const isCopy =
    lastChange?.kind === 'adopted'
      ? predecessor?.isHeldCopy === true && predecessor.systemIdentifier === systemIdentifier
      : spec.bootstrap?.restore !== undefined;
  return isCopy && !replacesOriginal(spec) ? { ...first, isHeldCopy: true } : first;
}

/** An older server keeps the subscriptions enabled that are assigned to it during the restore. */
export const isHeldCopy = ({ spec, state }: Pick<ClusterView, 'spec' | 'state'>): boolean =>
  state.systemIdentifier === null
    ? spec.bootstrap?.restore !== undefined && !replacesOriginal(spec)
    : state.isHeldCopy;

const listSchedulers = (settings: Pick<InstanceSettings, 'parameters'>): readonly string[] =>
  ['pg_cron', 'timescaledb'].filter(
    (name) => userParameters(settings)['shared_preload_libraries']?.includes(name) === true,
  );

export function holdSubscriptionsAndJobs(settings: InstanceSettings): InstanceSettings {
  const { logical } = settings;
  const hasTimescale = listSchedulers(settings).includes('timescaledb');
  return {
    ...settings,
    parameters: {
      ...withoutSchedulers(userParameters(settings)),
      ...(hasTimescale ? { 'timescaledb.max_background_workers': '0' } : {}),
    },
    ...(logical && { logical: { publications: logical.publications, subscriptions: [] } }),
  };
}

/** Returns null if nothing is held. */
export function describeCopyHold(view: ClusterView): string | null {
  const { subscriptions = [], postgres } = view.spec;
  const held = [
    ...subscriptions.map(({ name }) => `subscription ${name}`),
    ...listSchedulers(postgres).map((name) => `the jobs of ${name}`),
  ];
  if (!isHeldCopy(view) || held.length === 0) return null;
  const slots =
    subscriptions.length === 0
      ? ''
      : " Unless this cluster has the original's name, first remove each restored subscription and truncate its tables, because it needs a new slot.";
  return `This cluster is a restored copy, so it does not run ${held.join(' or ')}. If it replaces the original cluster, set spec.bootstrap.replacesOriginal to true and apply the file.${slots}`;
}
