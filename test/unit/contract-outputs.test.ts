import { expect } from 'chai';
import { answersMissing, answersOffered } from '../contract/http';
import { metricsOffered } from '../contract/metrics';
import { recorded } from '../contract/recorded';
import { fieldsMissing, shapesOffered } from '../contract/shapes';
import { sentences, takenAway } from '../contract/taken-away';
import { RELEASES } from '../support/releases';

/** Computed once, because it runs the compiler. */
let shapes: ReturnType<typeof shapesOffered> | undefined;

for (const { version } of RELEASES) {
  describe(`the machine-readable output of ${version}`, () => {
    it('is in the JSON of commands and servers', () => {
      const now = (shapes ??= shapesOffered());
      const before = Object.entries(recorded(version, 'shapes'));
      const missing = before.flatMap(([what, shape]) =>
        fieldsMissing(what, shape, now[what] ?? {}),
      );
      expect(missing).to.deep.equal([]);
      // It only computes: the compiler reads most of the source.
    }).timeout(0);

    it('is answered to the same requests', async () => {
      const missing = answersMissing(recorded(version, 'answers'), await answersOffered());
      expect(missing).to.deep.equal([]);
    });

    it('is among the metrics', async () => {
      const lost = takenAway(recorded(version, 'metrics'), await metricsOffered(), ['metrics']);
      expect(sentences(lost, 'dashboards read it, expose it as before')).to.deep.equal([]);
    });
  });
}
