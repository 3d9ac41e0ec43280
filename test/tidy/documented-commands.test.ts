/** Checks that the Swarm tests run every documented command. */
import { expect } from 'chai';
import { DOCUMENTED_COMMANDS, ROWS_AFTER } from '../e2e/chapters';
import { readPage, shellLines } from '../support/doc-pages';
import { PAGES } from './pages';

/** These commands need a registry, a bucket, an external repository or SSH access to the nodes. */
const NEEDS_EXTERNAL_RESOURCES =
  /^pgswarm image | --build\b|-b[\da-f]{8}\b|registry\.example\.com|git\.example\.com|--watch \/etc|DOCKER_HOST=ssh|--key-file|--include-secret|--site-is-lost/;

/** The tests of imports, major upgrades, notifications and the web UI run these, which need their own setup. */
const IN_OWN_TEST =
  /^pgswarm (cutover |major-upgrade |test-notification|page --tunnel|install --notify |\w+ shop\b|apply -f examples\/import)/;

const listDocumentedCommandsExcept = (tutorial: string): readonly string[] =>
  PAGES.filter((page) => page !== tutorial)
    .flatMap((page) => shellLines(readPage(page)))
    .filter((line) => /\bpgswarm [a-z]/.test(line) && !line.startsWith('docker '))
    .filter((line) => !NEEDS_EXTERNAL_RESOURCES.test(line) && !IN_OWN_TEST.test(line));

describe('the documentation', () => {
  it('contains no untested command', () => {
    const tested = new Set(Object.values(DOCUMENTED_COMMANDS).flat());
    const documented = listDocumentedCommandsExcept('docs/manual/tutorial.md');
    expect(documented).to.have.length.above(0);
    expect(documented.filter((line) => !tested.has(line))).to.deep.equal([]);
  });

  it('has every restore after which the rows are counted', () => {
    expect(DOCUMENTED_COMMANDS['restores']).to.include.members(Object.keys(ROWS_AFTER));
  });
});
