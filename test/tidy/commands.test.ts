import { expect } from 'chai';
import { buildProgram } from '../../src/cli/program';
import { NOOP_CLI_PORTS } from '../../src/cli/reference';
import { readPage } from '../support/doc-pages';
import { PAGES } from './pages';

/** Container entry points, which are not CLI commands. */
const PROGRAMS = ['operator', 'instance'];
const { commands } = buildProgram(NOOP_CLI_PORTS, () => undefined);

/** Extracts commands from code blocks and inline code. */
function commandLines(text: string): readonly string[] {
  const blocks = text.match(/^ *```.*?^ *```/gms)?.join('\n') ?? '';
  return [
    ...text.matchAll(/`pgswarm ([a-z][^`\n]*)/g),
    ...blocks.matchAll(/^ *pgswarm ([a-z].*)/gm),
  ].flatMap((match) => match[1]!.split(' | pgswarm '));
}

/** Returns unknown commands and options. A line may list alternatives, as in `fence|unfence`. */
function findUnknownUsage(line: string): readonly string[] {
  const words = line
    .split(/ # | -- /)[0]!
    .split(/[\s,[\]()]+/)
    .filter((word) => word !== '');
  return (words[0] ?? '').split(/\\?\|/).flatMap((verb) => {
    const command = commands.find((each) => each.name() === verb);
    if (command === undefined) return PROGRAMS.includes(verb) ? [] : [`pgswarm ${verb}`];
    const known = command.options.flatMap(({ long, short }) => [long, short]);
    return words
      .flatMap((word) => word.split(/\\?\|/))
      .map((word) => /^--?[a-z][a-z-]*/.exec(word)?.[0])
      .filter((option) => option !== undefined && option !== '--help' && !known.includes(option))
      .map((option) => `pgswarm ${verb} ${option}`);
  });
}

describe('commands in the documentation', () => {
  for (const page of PAGES) {
    it(page, () => {
      const unknown = commandLines(readPage(page)).flatMap(findUnknownUsage);
      expect(unknown).to.deep.equal([]);
    });
  }

  it('are reported if the command or an option does not exist', () => {
    const text =
      'Run `pgswarm fly orders`, or:\n\n```sh\npgswarm status orders --wings # no\n```\n';
    expect(commandLines(text).flatMap(findUnknownUsage)).to.deep.equal([
      'pgswarm fly',
      'pgswarm status --wings',
    ]);
  });
});
