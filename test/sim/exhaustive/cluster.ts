/** Builds the snapshots on which the exhaustive searches run the production rules. The primary is pg1. */
import { buildClusterView } from '../../../src/core/reconcile/build-view';
import {
  type PrimaryReport,
  type Report,
  type StandbyReport,
} from '../../../src/core/model/protocol';
import { failoverRules } from '../../../src/core/reconcile/rules/failover';
import { type Rule } from '../../../src/core/reconcile/rules/rule';
import { type ClusterSnapshot, type ClusterView } from '../../../src/core/model/situation';
import { type Spec } from '../../../src/core/model/spec/spec';
import { type ClusterState } from '../../../src/core/model/state';
import { running, spec, withReport } from '../../support/world';

export function clusterOf(
  standbys: readonly string[],
  changes: Partial<Spec> = {},
): ClusterSnapshot {
  const servers = ['pg1', ...standbys].map((name, index) => ({
    name,
    node: { hostname: `n${Math.min(index + 1, 3)}` },
    port: 5432 + index,
  }));
  const base = running({
    servers,
    failover: { ...spec().failover, mode: 'automatic' },
    ...changes,
  });
  return { ...base, observation: { ...base.observation, leadingSinceMs: 0, phaseSinceMs: 0 } };
}

export const viewOf = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);

export const reportOf = ({ observation }: ClusterSnapshot, server: string): Report =>
  observation.reports[server]!.report;

export const withPostgres = (
  situation: ClusterSnapshot,
  server: string,
  changes: Partial<PrimaryReport> | Partial<StandbyReport>,
): ClusterSnapshot =>
  withReport(situation, server, {
    postgres: { ...reportOf(situation, server).postgres, ...changes } as Report['postgres'],
  });

export const withCurrentAssignment = (
  situation: ClusterSnapshot,
  server: string,
  changes: Partial<NonNullable<Report['currentAssignment']>>,
): ClusterSnapshot =>
  withReport(situation, server, {
    currentAssignment: { ...reportOf(situation, server).currentAssignment!, ...changes },
  });

/** Returns the record that the first acting rule writes. */
export function nextRecord(
  rules: readonly Rule[],
  situation: ClusterSnapshot,
): ClusterState | null {
  const view = viewOf(situation);
  for (const { evaluate } of rules) {
    const outcome = evaluate(view);
    const step = outcome?.steps[0];
    if (step?.kind === 'record') return step.next;
    if (outcome?.blocks === true) break;
  }
  return null;
}

/** Fails pg1, and returns the new primary, if any. `answers` has the position of each standby that answers. */
export function elect(
  base: ClusterSnapshot,
  answers: Readonly<Record<string, string>>,
): string | null {
  let situation = {
    ...base,
    observation: { ...base.observation, grants: [{ endsAtMs: 0 }] },
  } as ClusterSnapshot;
  for (const { name } of base.record.spec.servers) {
    const receivedLsn = answers[name];
    situation =
      receivedLsn === undefined
        ? withReport(situation, name, null)
        : withPostgres(situation, name, { receiver: null, receivedLsn });
  }
  for (;;) {
    const state = nextRecord(failoverRules, situation);
    if (state?.primary !== 'pg1') return state?.primary ?? null;
    situation = { ...situation, state };
    for (const name of Object.keys(answers)) {
      situation = withCurrentAssignment(situation, name, { rollCall: state.change!.id });
    }
  }
}

/** Keeps only the fields that differ from the base, so that states stay small. */
export const changesOf = (base: ClusterSnapshot, next: ClusterState): Partial<ClusterState> =>
  Object.fromEntries(
    Object.entries(next).filter(
      ([name, value]) =>
        name !== 'events' &&
        JSON.stringify(value) !== JSON.stringify(base.state![name as keyof ClusterState]),
    ),
  );
