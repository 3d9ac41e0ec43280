/** Runs the fixed lifecycle scenarios. test/runner starts each one as a separate job. */
import { expect } from 'chai';
import { attempt } from '../lab/shell';
import { FIXED_LIVES } from './fixed-lives';

describe('cluster lifecycle', function () {
  // The slowest scenarios can take 15 minutes if three of them share two CPUs.
  this.timeout(1_500_000);

  for (const { name, title, command, success, situations = [] } of FIXED_LIVES) {
    it(`[${name}] ${title}`, async () => {
      const { code, stdout, stderr } = await attempt(['bash', ...command]);
      expect(code, stdout + stderr).to.equal(0);
      expect(stdout).to.include(success);
      for (const situation of situations) expect(stdout).to.include(`   1 ${situation}\n`);
      console.log(stdout);
    });
  }
});
