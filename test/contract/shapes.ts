/** Uses the TypeScript compiler to list the JSON fields of command output and HTTP responses. */
import { join } from 'node:path';
import ts from 'typescript';

/**
 * Maps field paths to types, such as `servers[].role` to `'primary' | 'standby' | null`. A trailing
 * `?` marks an optional field, and `*` matches any key. Items of a top-level list have no prefix.
 */
export type Shape = Readonly<Record<string, string>>;

const SOURCE = join(__dirname, '../../src');
/** Maps each command that supports `-o json` to its source file. */
const COMMANDS = {
  backups: 'backup',
  doctor: 'doctor',
  events: 'events',
  plan: 'plan',
  simulate: 'simulate',
  status: 'status',
  validate: 'validate',
  why: 'why',
};
/** A field with more values, such as a reason, is recorded as any string. */
const MAX_LISTED_VALUES = 100;
const ROUTES = join(SOURCE, 'operator/cli-routes.ts');
const HEALTH = join(SOURCE, 'instance/health-server.ts');

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  lib: ['lib.es2023.d.ts'],
  types: [],
  skipLibCheck: true,
  module: ts.ModuleKind.Node20,
};

/** Returns the shapes, keyed by command or route. */
export function shapesOffered(): Readonly<Record<string, Shape>> {
  const commands = Object.entries(COMMANDS).map(
    ([name, file]) => [name, join(SOURCE, `cli/commands/${file}.ts`)] as const,
  );
  const files = [...commands.map(([, file]) => file), ROUTES, HEALTH];
  const program = ts.createProgram(files, OPTIONS, ownFilesOnly());
  const reader = new Reader(program.getTypeChecker());
  const nodesOf = (file: string): readonly ts.Node[] => descendants(program.getSourceFile(file)!);
  const shapes = [
    ...commands.map(([name, file]): Named => {
      return [`${name} -o json`, nodesOf(file).flatMap((node) => reader.printed(node))];
    }),
    ...nodesOf(ROUTES).flatMap((node) => reader.answered(node)),
    ...nodesOf(HEALTH).flatMap((node) => reader.reported(node)),
  ];
  return Object.fromEntries(shapes.map(([name, types]) => [name, reader.shapeOf(types)]));
}

/** Skips library declarations, because the output uses no library types. */
function ownFilesOnly(): ts.CompilerHost {
  const host = ts.createCompilerHost(OPTIONS);
  return {
    ...host,
    resolveModuleNameLiterals: (names, from) =>
      names.map(({ text }) =>
        text.startsWith('.')
          ? ts.resolveModuleName(text, from, OPTIONS, host)
          : { resolvedModule: undefined },
      ),
  };
}

function descendants(node: ts.Node): readonly ts.Node[] {
  const found: ts.Node[] = [];
  const visit = (each: ts.Node): void => {
    found.push(each);
    ts.forEachChild(each, visit);
  };
  visit(node);
  return found;
}

type Named = readonly [name: string, types: readonly ts.Type[]];
type Field = readonly [path: string, kinds: string];

class Reader {
  readonly #checker: ts.TypeChecker;

  constructor(checker: ts.TypeChecker) {
    this.#checker = checker;
  }

  /** Finds the types that are serialized as machine-readable output. */
  printed(node: ts.Node): readonly ts.Type[] {
    const isPrinted = ts.isCallExpression(node) && node.expression.getText() === 'serializeOutput';
    return isPrinted ? [this.#checker.getTypeAtLocation(node.arguments[0]!)] : [];
  }

  /** Finds the response type of a route, which is declared as `{ method, path, handle }`. */
  answered(node: ts.Node): readonly Named[] {
    if (!ts.isObjectLiteralExpression(node)) return [];
    const [method, path, handle] = ['method', 'path', 'handle'].map((name) => {
      const field = node.properties.find((each) => each.name?.getText() === name);
      return field !== undefined && ts.isPropertyAssignment(field) ? field.initializer : node;
    }) as [ts.Expression, ts.Expression, ts.Expression];
    const [call] = this.#checker.getTypeAtLocation(handle).getCallSignatures();
    if (!ts.isStringLiteral(method) || !ts.isStringLiteral(path) || call === undefined) return [];
    const told = this.#checker.getAwaitedType(call.getReturnType());
    return [[`${method.text} ${path.text}`, told === undefined ? [] : [told]]];
  }

  /** Finds the type of an instance manager's report. */
  reported(node: ts.Node): readonly Named[] {
    const isSent = ts.isCallExpression(node) && node.expression.getText() === 'encodeReport';
    return isSent ? [['GET /status', [this.#checker.getTypeAtLocation(node)]]] : [];
  }

  shapeOf(types: readonly ts.Type[]): Shape {
    const items = types.flatMap((type) => this.#itemOf(type) ?? type);
    return Object.fromEntries([['', this.#kindsOf(types)], ...this.#fieldsOf(items, '')]);
  }

  #field(path: string, mark: string, given: readonly ts.Type[]): readonly Field[] {
    const types = given.flatMap((type) => (type.isUnion() ? type.types : type));
    const items = types.flatMap((type) => this.#itemOf(type) ?? []);
    return [
      [path + mark, this.#kindsOf(types)],
      ...(items.length === 0 ? [] : this.#field(`${path}[]`, '', items)),
      ...this.#fieldsOf(types, `${path}.`),
    ];
  }

  /** Merges the fields of all types. A field is optional if any type lacks it. */
  #fieldsOf(types: readonly ts.Type[], prefix: string): readonly Field[] {
    const objects = types.filter((type) => this.#kindOf(type) === 'object');
    const values = objects.flatMap((type) => type.getStringIndexType() ?? []);
    const names = new Set(objects.flatMap((type) => type.getProperties().map(({ name }) => name)));
    return [
      ...(values.length === 0 ? [] : this.#field(`${prefix}*`, '', values)),
      ...[...names].flatMap((name) => {
        const found = objects.flatMap((type) => type.getProperty(name) ?? []);
        const isOptional = found.some(({ flags }) => flags & ts.SymbolFlags.Optional);
        const mark = isOptional || found.length < objects.length ? '?' : '';
        const fields = found.map((each) => this.#checker.getTypeOfSymbol(each));
        return this.#field(`${prefix}${name}`, mark, fields);
      }),
    ];
  }

  #itemOf(type: ts.Type): ts.Type | undefined {
    return this.#kindOf(type) === 'list' ? type.getNumberIndexType() : undefined;
  }

  #kindsOf(types: readonly ts.Type[]): string {
    const kinds = types.filter(({ flags }) => !(flags & ts.TypeFlags.Undefined));
    const isOpenList = kinds.filter((type) => type.isStringLiteral()).length > MAX_LISTED_VALUES;
    const names = kinds.map((type) =>
      isOpenList && type.isStringLiteral() ? 'string' : this.#kindOf(type),
    );
    return [...new Set(names)].toSorted().join(' | ');
  }

  #kindOf(type: ts.Type): string {
    if (this.#checker.isArrayType(type) || this.#checker.isTupleType(type)) return 'list';
    if (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) return 'object';
    if (type.flags & ts.TypeFlags.BooleanLiteral) return 'boolean';
    return type.isStringLiteral() ? `'${type.value}'` : this.#checker.typeToString(type);
  }
}

// ── comparing ────────────────────────────────────────────────────────────────────────────────

/** Returns a message for each field that was removed or changed incompatibly. */
export const fieldsMissing = (what: string, was: Shape, is: Shape): readonly string[] =>
  Object.entries(was).flatMap(([field, kinds]) => {
    const name = field.replace('?', '');
    const isSure = !field.endsWith('?');
    const now = is[name] ?? is[`${name}?`];
    const which = name === '' ? what : `${what}: ${name}`;
    if (now === undefined) return [`${which} is gone: tell it as before, beside what is new.`];
    const strange = strangeKinds(kinds.split(' | '), now.split(' | '));
    return [
      ...(isSure && is[name] === undefined ? [`${which} may be absent now: always tell it.`] : []),
      ...(strange === null ? [] : [`${which} was ${kinds} and ${strange}: keep it as it was.`]),
    ];
  });

/** Adding an enumerated value is compatible. Removing a value or changing the type is not. */
function strangeKinds(was: readonly string[], is: readonly string[]): string | null {
  const isWord = (kind: string): boolean => kind.startsWith("'");
  const plain = (kinds: readonly string[]): readonly string[] =>
    kinds.map((kind) => (isWord(kind) ? 'string' : kind));
  const added = plain(is).filter((kind) => !plain(was).includes(kind));
  const gone = was.filter((kind) => isWord(kind) && !is.includes(kind) && !is.includes('string'));
  if (added.length > 0) return `may be ${added.join(' or ')} now`;
  return gone.length > 0 ? `is never ${gone.join(' or ')} any more` : null;
}
