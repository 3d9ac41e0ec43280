/**
 * Extends Mocha's spec reporter to write each suite's totals, failures and failed file names to
 * `.build`. `npm test` repeats the failures at the end of its output.
 */
const { mkdirSync, writeFileSync } = require('node:fs');
const { relative } = require('node:path');
const { reporters } = require('mocha');

module.exports = class extends reporters.Spec {
  constructor(runner, options) {
    super(runner, options);
    const failed = [];
    const files = new Set();
    runner.on('fail', (test, error) => {
      failed.push(`${test.fullTitle()}\n${error.stack ?? error}\n`);
      files.add(relative('.', test.file ?? test.parent?.file ?? ''));
    });
    runner.once('end', () => {
      const { passes, failures, pending, duration } = this.stats;
      const suite = process.env.PGSWARM_SUITE ?? 'tests';
      const figures = `${passes} passed, ${failures} failed, ${pending} skipped, ${Math.round(duration / 1000)} s\n`;
      for (const [folder, text] of [
        ['summaries', figures],
        ['failures', failed.join('\n')],
        ['failed-files', [...files].map((file) => `${file}\n`).join('')],
      ]) {
        mkdirSync(`.build/${folder}`, { recursive: true });
        writeFileSync(`.build/${folder}/${suite}`, text);
      }
    });
  }
};
