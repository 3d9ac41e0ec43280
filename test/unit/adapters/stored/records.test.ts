import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import fc from '../../../support/properties';
import { decodeRecord, encodeRecord } from '../../../../src/adapters/stored/records';
import { decodeStateRecord, encodeStateRecord } from '../../../../src/adapters/stored/state-record';
import { RECORD_PAYLOAD_LABEL } from '../../../../src/core/base/names';
import { createInitialClusterState, type ClusterState } from '../../../../src/core/model/state';
import { recordLeaderTakeover } from '../../../../src/core/reconcile/transitions/roles';
import { storedRecords, type Configs } from '../../../contract/stored/records';
import { storedIdentities } from '../../../contract/stored/recovery';
import { versionsSince } from '../../../support/releases';
import { running } from '../../../support/world';

type Json = Readonly<Record<string, unknown>>;

const INITIAL = createInitialClusterState('orders', 'uid', 2);
const asJson = (value: unknown): Json => JSON.parse(JSON.stringify(value)) as Json;

function readPayloads(configs: Configs): readonly (readonly [name: string, payload: Json])[] {
  return Object.values(configs).map((config) => {
    const { Labels } = config as unknown as { Labels: Record<string, string> };
    const { formatVersion: _, ...payload } = JSON.parse(Labels[RECORD_PAYLOAD_LABEL]!) as Json;
    return [config.Name, payload];
  });
}

const statesOf = (version: string): readonly ClusterState[] =>
  readPayloads(storedRecords(version).configs)
    .filter(([name]) => name.endsWith('.state'))
    .map(([, payload]) => decodeStateRecord(payload));

describe('the codec of the records', () => {
  for (const version of versionsSince('0.2.0')) {
    it(`supplies every field, and only current names, for the states of ${version}`, () => {
      const states = statesOf(version);
      expect(states).to.not.be.empty;
      for (const { durability: _, ...state } of states) {
        expect(state).to.have.all.keys(Object.keys(INITIAL));
        expect(JSON.stringify(state)).to.not.match(
          /"(harmless|isCalledOff|isGivenUp|late)":|"(turn|relieved)"/,
        );
      }
    });
  }

  it('writes the records of 0.5.0 as it has read them', () => {
    const { configs: records, values } = storedRecords('0.5.0');
    const configs = { ...records, ...storedIdentities('0.5.0').configs };
    for (const [name, payload] of readPayloads(configs)) {
      // A lease that the primary could renew itself is dropped.
      const { contractSelfRenewing: _, ...kept } = payload;
      // That release also completes a failover's data loss verdict when it reads the record.
      const { lastChange, losses } = (values[name] ?? {}) as Json;
      const lastVolumes = isDeepStrictEqual(kept['lastVolumes'], [])
        ? undefined
        : kept['lastVolumes'];
      const expected = asJson({ ...kept, lastChange, losses, lastVolumes });
      expect(asJson(encodeRecord(name, decodeRecord(name, payload))), name).to.deep.equal(expected);
    }
  });

  it('returns any combination of the fields of half-done operations unchanged', () => {
    const states = [INITIAL, ...versionsSince('0.2.0').flatMap(statesOf)];
    const fields = Object.keys(INITIAL).map((key) => [
      key,
      fc.constantFrom(...states.map((state) => state[key as keyof ClusterState])),
    ]);
    const anyState = fc.record(Object.fromEntries(fields) as Record<string, fc.Arbitrary<unknown>>);
    const property = fc.property(anyState, (generated) => {
      const state = generated as unknown as ClusterState;
      // The summary of a failover's loss is derived from `losses` when the record is read.
      const { lastChange, losses, ...read } = decodeStateRecord(asJson(encodeStateRecord(state)));
      expect({ ...read, losses, lastChange: lastChange?.at }).to.deep.equal({
        ...state,
        lastChange: state.lastChange?.at,
      });
    });
    fc.assert(property, { numRuns: 300 });
  });

  it('reads an explicit default of 0.5.0 as the same spec as an omitted one', () => {
    const record = running().record;
    const stored = asJson(encodeRecord('pgswarm.orders.spec', record));
    expect(stored['spec']).to.not.have.any.keys('tls', 'deletionPolicy');
    const spec = { ...(stored['spec'] as Json), tls: { mode: 'offered' } };
    expect(decodeRecord('pgswarm.orders.spec', { ...stored, spec })).to.deep.equal(record);
  });

  it('keeps the fields of a later release', () => {
    const stored = { ...asJson(encodeStateRecord(INITIAL)), future: { late: [] } };
    expect(asJson(encodeStateRecord(decodeStateRecord(stored)))).to.deep.equal(stored);
  });

  it('distinguishes an empty value from a missing one where that has a meaning', () => {
    const state = { ...INITIAL, members: [], logins: {}, durability: null };
    expect(encodeStateRecord(state)).to.deep.include({ members: [], logins: {}, durability: null });
    expect(encodeStateRecord(INITIAL)).to.not.have.any.keys('members', 'logins', 'durability');
  });

  it('drops the image after an operator that ignores it has been the leader', () => {
    const stored = asJson(encodeStateRecord({ ...INITIAL, image: 'pgswarm:1' }));
    expect(stored).to.include({ image: 'pgswarm:1', imageEpoch: 2 });
    expect(decodeStateRecord({ ...stored, leaderEpoch: 3 }).image).to.equal(null);
    const taken = recordLeaderTakeover(decodeStateRecord(stored), 3);
    expect(encodeStateRecord(taken)).to.include({ image: 'pgswarm:1', imageEpoch: 3 });
  });
});
