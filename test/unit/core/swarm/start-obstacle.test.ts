import { expect } from 'chai';
import { decide } from '../../../../src/core/reconcile/decide';
import { type ClusterSnapshot } from '../../../../src/core/model/situation';
import { running, spec, withReport, withSwarm } from '../../../support/world';

const dockerDisk = { sizeBytes: 9e9, freeBytes: 0, fullInMs: null, stage: 'full' } as const;
const endpoint = {
  port: 6432,
  readOnlyPort: null,
  pooling: 'session',
  clientsMax: 100,
  networks: [],
} as const;

function pauseNodes(situation: ClusterSnapshot): ClusterSnapshot {
  const { nodes } = situation.observation.swarm!;
  return withSwarm(situation, { nodes: nodes.map((each) => ({ ...each, availability: 'pause' })) });
}

function fillDisks(situation: ClusterSnapshot): ClusterSnapshot {
  let result = situation;
  for (const { name } of situation.record.spec.servers) {
    result = withReport(result, name, { dockerDisk });
  }
  return result;
}

describe('an update on a node that cannot start containers', () => {
  for (const [title, layout, edit] of [
    ['a standby', {}, { stopGracePeriodMs: 90_000 }],
    ['the only server', { servers: spec().servers.slice(0, 1) }, { stopGracePeriodMs: 90_000 }],
    ['an endpoint', { endpoint }, { endpoint: { ...endpoint, port: 6433 } }],
  ] as const) {
    for (const [reason, obstruct] of [
      ['is paused', pauseNodes],
      ['is too full', fillDisks],
    ] as const) {
      it(`does not stop ${title} if the node ${reason}`, () => {
        const { record, ...rest } = running(layout);
        const edited = { ...rest, record: { ...record, spec: { ...record.spec, ...edit } } };
        expect(decide(edited).rule).to.match(/^(service-update|update-begin|endpoint-update)$/);
        const { steps, findings } = decide(obstruct(edited));
        expect(steps).to.deep.equal([]);
        expect(findings.map(({ because }) => because).join()).to.include(reason);
      });
    }
  }
});
