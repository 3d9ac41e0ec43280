/** Extends Mocha's spec reporter to write the results to the file that test/runner reads. */
const { writeFileSync } = require('node:fs');
const { reporters } = require('mocha');

module.exports = class extends reporters.Spec {
  constructor(runner, options) {
    super(runner, options);
    const path = process.env.PGSWARM_TEST_REPORT;
    if (path === undefined) return;
    const failures = [];
    const skipped = [];
    // Inheriting the variable would let a nested Mocha process overwrite the file.
    delete process.env.PGSWARM_TEST_REPORT;
    runner.on('fail', (test, error) =>
      failures.push(`${test.fullTitle()}\n${error.stack ?? error}`),
    );
    runner.on('pending', (test) => skipped.push(test.fullTitle()));
    runner.on('retry', (test) => failures.push(`${test.fullTitle()}\nRetries are not allowed.`));
    runner.once('end', () => {
      writeFileSync(path, JSON.stringify({ passed: this.stats.passes, failures, skipped }));
    });
  }
};
