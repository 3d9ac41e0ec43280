/** Every `pgswarm` command in a message must be accepted by the command-line parser. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import ts from 'typescript';
import { buildProgram } from '../../src/cli/program';
import { NOOP_CLI_PORTS } from '../../src/cli/reference';

const SOURCE = join(__dirname, '../../src');
/** Stands for an interpolated value. */
const VALUE = 'VALUE';
/** A command follows a colon, a backtick or a pipe, and ends with punctuation. */
const COMMAND = /(?:: |`|\| )pgswarm ([a-z][a-z-]*(?: [\w./=:<-]*[\w-])*)/g;

/** These messages cannot know the name, because the user has to choose it. */
const WITH_PLACEHOLDERS = [
  'cli/operator/version-check.ts',
  'core/availability/operations/recorded.ts',
];

function listTexts(path: string): readonly string[] {
  const source = readFileSync(join(SOURCE, path), 'utf8');
  if (!source.includes('pgswarm ')) return [];
  const texts: string[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isStringLiteralLike(node)) texts.push(node.text);
    if (ts.isTemplateExpression(node)) {
      texts.push(
        [node.head, ...node.templateSpans.map(({ literal }) => literal)]
          .map(({ text }) => text)
          .join(VALUE),
      );
    }
    ts.forEachChild(node, visit);
  };
  visit(ts.createSourceFile(path, source, ts.ScriptTarget.Latest));
  return texts;
}

/** Returns the parser's complaint. An interpolated value can be any number of valid words. */
function findUsageError(line: string): string | null {
  const [name, ...words] = line.split(' ').map((word) => word.replace(/^(-.+)VALUE$/, '$1'));
  const command = buildProgram(NOOP_CLI_PORTS, () => undefined).commands.find(
    (each) => each.name() === name,
  );
  if (command === undefined) {
    return name === 'operator' || name === 'instance' ? null : 'unknown command';
  }
  for (const option of command.options) Object.assign(option, { parseArg: undefined });
  for (const argument of command.registeredArguments) {
    Object.assign(argument, { parseArg: undefined });
  }
  try {
    command.action(() => undefined).allowExcessArguments(words.includes(VALUE));
    command.parse(words, { from: 'user' });
    return null;
  } catch (error) {
    return String(error);
  }
}

describe('commands in messages', function () {
  this.timeout(60_000);
  let printed: readonly { readonly path: string; readonly line: string }[];

  before(() => {
    printed = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('.ts') && !path.endsWith('generated.ts'))
      .flatMap((path) =>
        listTexts(path).flatMap((text) =>
          [...text.matchAll(COMMAND)].map((match) => ({ path, line: match[1]! })),
        ),
      );
  });

  it('are accepted by the parser', () => {
    expect(printed.length).to.be.above(100);
    // Without arguments, the text only mentions a command, as in "fenced with `pgswarm fence`".
    const errors = printed.flatMap(({ path, line }) => {
      const error = findUsageError(line);
      const isMention = !line.includes(VALUE) && /required/.test(error ?? '');
      return error === null || isMention ? [] : `${path}: pgswarm ${line}: ${error}`;
    });
    expect(errors).to.deep.equal([]);
  });

  it('name the cluster and the server', () => {
    const vague = printed.filter(
      ({ path, line }) => /\b(CLUSTER|SERVER)\b/.test(line) && !WITH_PLACEHOLDERS.includes(path),
    );
    expect(vague).to.deep.equal([]);
  });

  it('are reported if an option, an argument or the command is wrong', () => {
    for (const line of ['fly VALUE', 'status VALUE --wings', 'promote VALUE']) {
      expect(findUsageError(line), line).to.be.a('string');
    }
  });
});
