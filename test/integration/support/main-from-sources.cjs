/** Runs pgswarm without a build. The watchdog inherits the loader through `execArgv`. */
process.execArgv = ['--require', require.resolve('../../support/typescript.cjs')];
require('../../support/typescript.cjs');
require('../../../src/main.ts');
