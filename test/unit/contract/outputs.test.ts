import { expect } from 'chai';
import { answersMissing, answersOffered } from '../../contract/http';
import { metricsOffered } from '../../contract/metrics';
import { recorded } from '../../contract/recorded';
import { withoutRetired } from '../../contract/retired';
import { fieldsMissing, shapesOffered } from '../../contract/shapes';
import { sentences, takenAway } from '../../contract/taken-away';
import { PREVIOUS_RELEASE } from '../../support/releases';

const { version } = PREVIOUS_RELEASE;

describe(`the machine-readable output of ${version}`, () => {
  it('keeps all JSON fields of commands and servers', () => {
    const now = shapesOffered();
    const before = Object.entries(recorded('shapes'));
    const missing = before.flatMap(([what, shape]) => fieldsMissing(what, shape, now[what] ?? {}));
    expect(withoutRetired(missing)).to.deep.equal([]);
    // The timeout is disabled because this CPU-bound test compiles most of the source.
  }).timeout(0);

  it('is returned for the same requests', async () => {
    const missing = answersMissing(recorded('answers'), await answersOffered());
    expect(missing).to.deep.equal([]);
  });

  it('keeps all metrics', async () => {
    const lost = takenAway(recorded('metrics'), await metricsOffered(), ['metrics']);
    expect(
      sentences(lost, 'dashboards depend on this metric, so it must not change'),
    ).to.deep.equal([]);
  });
});
