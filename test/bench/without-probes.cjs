// Preloaded into the instance managers that are the baseline of `bench:probes`.
require('../support/typescript.cjs');

require('../../src/instance/probes').Probes.prototype.start = () => [];
