/** Visits every state of four small protocols. PGSWARM_SEARCH_EVENTS bounds the outside events. */
import { expect } from 'chai';
import { durabilityModel, type DurabilityState } from './exhaustive/durability';
import { electionModel } from './exhaustive/elections';
import { handshakeModel } from './exhaustive/handshake';
import { leaseModel } from './exhaustive/leases';
import { search, type Model } from './exhaustive/search';

const EVENTS = Number(process.env['PGSWARM_SEARCH_EVENTS'] ?? 3);

/** `isGoal` shows that the protocol is not safe merely because it does nothing. */
function expectSafe<State>(model: Model<State>, isGoal: (state: State) => boolean): void {
  const { states, violations } = search(model);
  console.log(`    ${states.length} states`);
  expect(violations, violations.join('\n')).to.have.lengthOf(0);
  expect(states.some(isGoal), 'the goal is reached').to.equal(true);
}

describe('an exhaustive search', function () {
  this.timeout(30 * 60_000);

  for (const standbys of [['pg2'], ['pg2', 'pg3'], ['pg2', 'pg3', 'pg4']]) {
    it(`finds no unsafe contract with ${standbys.join(', ')}`, () => {
      expectSafe(
        handshakeModel(standbys, EVENTS),
        ({ leader: { record } }) => record.contract === undefined && 'contractHandshake' in record,
      );
    });
  }

  for (const standbys of [['pg2'], ['pg2', 'pg3']]) {
    it(`finds no promotion during a lease with ${standbys.join(', ')}`, () => {
      expectSafe(leaseModel(standbys), ({ leader }) => leader.record.primary === 'pg2');
    });
  }

  describe('with a guarantee that names only pg2', () => {
    const guaranteed = { number: 1, names: ['pg2'] };
    const sync = { wanted: guaranteed, guaranteed, barrier: null };

    it('finds no promotion during a lease', () => {
      expectSafe(
        leaseModel(['pg2', 'pg3'], { sync }),
        ({ leader }) => leader.record.primary === 'pg2',
      );
    });

    it("finds two primaries if the guarantee's quorum replaces that of the peers", () => {
      const contract = { ttlMs: 5000, peers: guaranteed.names };
      const { violations } = search(leaseModel(['pg2', 'pg3'], { sync, contract }));
      expect(violations.join()).to.include('while others can extend the lease');
    });
  });

  describe('of commits', () => {
    const preferred = (number: number) =>
      ({ mode: 'any', number, durability: 'preferred' }) as const;
    const isBehindBarrier = ({
      seen: { record, flushed },
      acknowledged,
    }: DurabilityState): boolean =>
      record.sync?.guaranteed === null &&
      record.sync.barrier !== null &&
      acknowledged > flushed['pg2']!;

    for (const [title, standbys, synchronous] of [
      ['a default pair', ['pg2'], null],
      ['three default servers', ['pg2', 'pg3'], null],
      ['two preferred standbys', ['pg2', 'pg3'], preferred(2)],
    ] as const) {
      it(`finds no loss with ${title}`, () => {
        expectSafe(durabilityModel(standbys, { synchronous }, EVENTS), isBehindBarrier);
      });
    }

    it('finds a loss if a standby may be promoted without a guarantee', () => {
      const lossy = { synchronous: preferred(1), isAsynchronous: true } as const;
      const { violations } = search(durabilityModel(['pg2'], lossy, EVENTS));
      expect(violations.join()).to.include('an acknowledged commit is lost');
    });
  });

  for (const mode of ['any', 'first'] as const) {
    for (const priority of [100, 0]) {
      it(`finds no lost or blocked commit in mode ${mode} with a priority of ${priority}`, () => {
        expectSafe(
          electionModel(mode, { pg3: priority }, EVENTS),
          ({ record }) => record.sync?.guaranteed?.names.join() === 'pg3',
        );
      });
    }
  }
});
