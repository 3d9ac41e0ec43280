/**
 * Changes the image and the extensions in one edit, for every combination of cluster, edit and way to
 * set the image. The plan's model is extended with servers that refuse what their image lacks.
 */
import { expect } from 'chai';
import { findBlockingCondition } from '../../../../src/cli/wait';
import { simulateParameterChange } from '../../../../src/core/databases/parameter-changes';
import { withPreloadedExtensions } from '../../../../src/core/databases/preloading';
import { type ObservedImageCheck } from '../../../../src/core/model/observation';
import { type ClusterSnapshot, type ClusterView } from '../../../../src/core/model/situation';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { buildClusterView } from '../../../../src/core/reconcile/build-view';
import { decide } from '../../../../src/core/reconcile/decide';
import { simulateInstances, simulateStep } from '../../../../src/core/reconcile/plan/model';
import { buildClusterStatus } from '../../../../src/core/reporting/status';
import { readServiceImage } from '../../../../src/core/swarm/services/image';
import { listNeededImages } from '../../../../src/core/swarm/services/image-checks';
import { running, spec, withReport, withSpec, withState, withSwarm } from '../../../support/world';

const PLAIN = 'pgswarm:test';
/** The extensions of each image, with the versions that it can install. */
const IMAGES: Readonly<Record<string, readonly string[]>> = {
  [PLAIN]: [],
  'pgswarm:other': [],
  'pgswarm:full': ['pg_cron', 'vector', 'vector=0.8.0'],
  'pgswarm:newer': ['pg_cron', 'vector', 'vector=0.8.0', 'vector=0.9.0'],
};

interface Setup {
  readonly image: string;
  readonly extensions: readonly string[];
}

const viewOf = (situation: ClusterSnapshot): ClusterView =>
  buildClusterView(situation, situation.state!);

const listImages = (situation: ClusterSnapshot): readonly (string | null)[] =>
  viewOf(situation).servers.map(({ service }) => readServiceImage(service!));

function declare(before: ClusterSnapshot, setup: Setup, isDefault: boolean): ClusterSnapshot {
  const { image, extensions } = setup;
  const databases = [{ name: 'app', owner: 'app', connectionLimit: -1, extensions }];
  const postgres = { ...spec().postgres, parameters: withPreloadedExtensions({}, databases) };
  const edited = withSpec(before, { image: isDefault ? null : image, databases, postgres });
  const after = isDefault ? withState(edited, { image }) : edited;
  return simulateParameterChange(after, before.record.spec.postgres.parameters);
}

function hasFile(image: string, file: string): boolean {
  const [, name, version] = /(\w+)(?:\.so|\.control|--\*(.+)\*\.sql)$/.exec(file) ?? [];
  return name === undefined || IMAGES[image]!.includes(version ? `${name}=${version}` : name);
}

const listImageChecks = (view: ClusterView): readonly ObservedImageCheck[] =>
  listNeededImages(view).map(({ nodeId, image, files }) => {
    const missing = files.findIndex((file) => !hasFile(image, file));
    const error = missing < 0 ? null : `task: non-zero exit (${10 + missing})`;
    return { id: nodeId, name: nodeId, nodeId, image, files, isRunning: error === null, error };
  });

/** Adds what the servers and the image checks report about the images. */
function observe(situation: ClusterSnapshot): ClusterSnapshot {
  const view = viewOf(withSwarm(situation, { imageChecks: [] }));
  const declared = view.spec.databases?.[0]?.extensions ?? [];
  return view.servers.reduce(
    (result, { name, service, report, asPrimary }) => {
      const missing = declared.find((each) => !IMAGES[readServiceImage(service!)!]!.includes(each));
      const isUnloaded = asPrimary?.pendingRestart.includes('shared_preload_libraries') === true;
      const problem =
        missing === undefined
          ? 'pg_cron can only be loaded via shared_preload_libraries'
          : `extension "${missing.split('=')[0]}" is not available`;
      const isRefused = missing !== undefined || (isUnloaded && declared.includes('pg_cron'));
      const failed = withReport(result, name, {
        declared: { isDone: true, problem: isRefused ? problem : null, passwordsChanged: [] },
      });
      const { postgres } = report!;
      if (missing !== 'pg_cron' || !('pendingRestart' in postgres)) return failed;
      const message = 'could not access file "pg_cron" (fix spec.postgres.parameters)';
      return withReport(failed, name, {
        problem: { reason: 'ParameterRefused', message },
        settings: { heldBack: [], refused: null, generation: null },
        postgres: { ...postgres, pendingRestart: [] },
      });
    },
    withSwarm(situation, { imageChecks: listImageChecks(view) }),
  );
}

/** Runs the operator until nothing changes, and lists the problems that would end `apply --wait`. */
function converge(start: ClusterSnapshot): { end: ClusterSnapshot; problems: readonly string[] } {
  const problems = new Set<string>();
  let end = start;
  for (let count = 0; count < 100; count += 1) {
    const observed = observe(end);
    const decision = decide(observed);
    const blocking = findBlockingCondition(buildClusterStatus(viewOf(observed), decision));
    if (blocking !== null) problems.add(`${blocking.reason}: ${blocking.message}`);
    const next = simulateInstances(decision.steps.reduce(simulateStep, end)).situation;
    if (JSON.stringify(next) === JSON.stringify(end)) return { end, problems: [...problems] };
    end = next;
  }
  throw new Error('the model did not converge');
}

const setup = (image: string, ...extensions: readonly string[]): Setup => ({ image, extensions });

const EDITS: readonly (readonly [Setup, Setup])[] = [
  [setup(PLAIN), setup('pgswarm:full', 'pg_cron')],
  [setup(PLAIN), setup('pgswarm:full', 'vector')],
  [setup('pgswarm:full'), setup('pgswarm:full', 'pg_cron')],
  [setup('pgswarm:full', 'vector=0.8.0'), setup('pgswarm:newer', 'vector=0.9.0', 'pg_cron')],
  [setup('pgswarm:full', 'vector', 'pg_cron'), setup(PLAIN)],
];

const UNSUITABLE: readonly (readonly [Setup, string])[] = [
  [setup('pgswarm:other', 'pg_cron'), 'the extension pg_cron'],
  [setup('pgswarm:other', 'vector'), 'the extension vector'],
  [setup('pgswarm:full', 'vector=0.9.0'), 'the extension vector=0.9.0'],
];

const titleOf = ({ image, extensions }: Setup): string => `${image} [${extensions.join(', ')}]`;

for (const count of [1, 2, 3]) {
  for (const isDefault of [false, true]) {
    describe(`${count} servers with ${isDefault ? 'the default' : 'a declared'} image`, () => {
      const servers: Spec['servers'] = [1, 2, 3]
        .slice(0, count)
        .map((number) => ({ name: `pg${number}`, node: { hostname: `n${number}` }, port: 5432 }));
      const plain = running({ servers });

      function expectUpdate(before: ClusterSnapshot, wanted: Setup): ClusterSnapshot {
        const { end, problems } = converge(declare(before, wanted, isDefault));
        expect(listImages(end)).to.deep.equal(servers.map(() => wanted.image));
        expect(decide(observe(end)).rule).to.equal('steady');
        expect(problems).to.deep.equal([]);
        return end;
      }

      for (const [from, to] of EDITS) {
        it(`change from ${titleOf(from)} to ${titleOf(to)}`, () => {
          expectUpdate(expectUpdate(plain, from), to);
        });
      }

      for (const [wanted, missing] of UNSUITABLE) {
        it(`keep their image instead of ${titleOf(wanted)}, until the edit is reverted`, () => {
          const { end, problems } = converge(declare(plain, wanted, isDefault));
          expect(listImages(end)).to.deep.equal(listImages(plain));
          expect(end.state!.restart, 'a revert must restart nothing').to.equal(null);
          expect(problems).to.have.length(1);
          expect(problems[0]).to.match(/^ImageUnsuitable: /);
          expect(problems[0]).to.include(
            `lacks ${missing} for PostgreSQL 17, which spec.databases`,
          );
          expectUpdate(end, setup(PLAIN));
        });
      }

      for (const extension of ['pg_cron', 'vector']) {
        it(`say that their image lacks ${extension}, and accept one that has it`, () => {
          const { end, problems } = converge(declare(plain, setup(PLAIN, extension), isDefault));
          expect(problems).to.have.length(1);
          expect(problems[0])
            .to.include(`the image lacks the extension ${extension}, which spec.databases declares`)
            .and.include(isDefault ? 'pgswarm upgrade orders' : 'spec.image')
            .and.not.include('spec.postgres.parameters');
          expectUpdate(end, setup('pgswarm:full', extension));
        });
      }
    });
  }
}

describe('a refusal of the settings', () => {
  const problem = { reason: 'ParameterRefused', message: 'invalid value' } as const;
  const edited = withSpec(running(), { image: 'pgswarm:full' });
  const updated = simulateInstances(decide(edited).steps.reduce(simulateStep, edited)).situation;

  it("blocks the primary's update if it comes from the new image", () => {
    expect(decide(updated).rule).to.equal('update-begin');
    const { rule, steps } = decide(withReport(updated, 'pg2', { problem }));
    expect({ rule, steps }).to.deep.equal({ rule: 'settings-refused', steps: [] });
  });

  it('is mentioned while the primary waits for a manual restart', () => {
    const supervised = withSpec(updated, { update: { primary: 'supervised' } });
    expect(decide(withReport(supervised, 'pg1', { problem })).because).to.include(
      'keeps its previous settings',
    );
  });

  it('does not end the wait for a server that cannot start with the old image', () => {
    const postgres = { state: 'stopped', control: null, standbySignal: false } as const;
    const down = withReport(edited, 'pg1', { problem, postgres });
    const waiting = withSwarm(down, { imageChecks: [] });
    expect(findBlockingCondition(buildClusterStatus(viewOf(waiting), decide(waiting)))).to.equal(
      null,
    );
    expect(listImages(converge(down).end)).to.deep.equal(['pgswarm:full', 'pgswarm:full']);
  });
});
