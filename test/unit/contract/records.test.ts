import { expect } from 'chai';
import { storedRecords, storeOn } from '../../contract/stored/records';
import { takenAway } from '../../contract/taken-away';
import { versionsSince } from '../../support/releases';
import { settle } from '../../support/world';
import { encodeRecord } from '../../../src/adapters/stored/records';
import { type ClusterState } from '../../../src/core/model/state';

/** Returns a decoded record under the stored names, which the releases also used in memory. */
function asRead(name: string, value: unknown): unknown {
  const stored = encodeRecord(name, value) as object;
  if (!name.endsWith('.state')) return stored;
  return { ...stored, contract: (value as ClusterState).contract };
}

for (const version of versionsSince('0.2.0')) {
  describe(`records stored by ${version}`, () => {
    const { configs, values, clusters } = storedRecords(version);

    for (const [name, stored] of Object.entries(values)) {
      // A lease that the primary could renew itself is read as no lease.
      const value =
        name === 'pgswarm.renewing.state' ? { ...(stored as object), contract: null } : stored;
      it(`keep every value of ${name} when read and written again`, async () => {
        const read = await storeOn(configs).read(name);
        expect(takenAway(value, asRead(name, read?.value))).to.deep.equal([]);
        const rewritten = await storeOn({}).create(name, read?.value, {});
        expect(takenAway(value, asRead(name, rewritten.value))).to.deep.equal([]);
      });
    }

    it('cause no update of a server or an endpoint when the operators are upgraded', () => {
      for (const before of clusters) {
        const { observation } = settle({ ...before, image: 'pgswarm:next' }).situation;
        expect(observation.swarm?.services).to.deep.equal(before.observation.swarm?.services);
      }
    });
  });
}
