import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { generate, type GeneratedFile } from '../../crds/generate';
import { generateDocuments } from '../../docs/generate';

const ROOT = join(__dirname, '../..');

interface Schema {
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly examples?: readonly unknown[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
}

describe('generated files', () => {
  let files: readonly GeneratedFile[];
  before(async () => {
    files = await generate();
  });

  for (const path of ['src/core/model/spec/generated.ts', 'docs/reference/postgrescluster.md']) {
    it(`${path} matches the output of \`npm run generate\``, () => {
      const file = files.find((one) => one.path === path);
      expect(readFileSync(join(ROOT, path), 'utf8')).to.equal(file?.text);
    });
  }
});

describe('generated reference pages', () => {
  for (const { path, text } of generateDocuments()) {
    it(`${path} matches the output of \`npm run generate\``, () => {
      expect(readFileSync(join(ROOT, path), 'utf8')).to.equal(text);
    });
  }
});

describe('the schema', () => {
  const file = join(ROOT, 'crds/postgrescluster.schema.json');
  const root = JSON.parse(readFileSync(file, 'utf8')) as Schema;

  it('describes every field, has an example for every value, and rejects unknown fields', () => {
    const all = listFields('', root);
    expect(all.flatMap(({ path, schema }) => findOmissions(path, schema))).to.deep.equal([]);
    expect(all).to.have.length.above(25);
  });
});

interface SchemaField {
  readonly path: string;
  readonly schema: Schema;
}

function listFields(path: string, schema: Schema): SchemaField[] {
  const { properties = {}, items, additionalProperties: others } = schema;
  return [
    { path, schema },
    ...Object.entries(properties).flatMap(([name, field]) => listFields(`${path}.${name}`, field)),
    ...(items === undefined ? [] : listFields(`${path}[]`, items)),
    ...(typeof others === 'object' ? listFields(`${path}.*`, others) : []),
  ];
}

function findOmissions(path: string, schema: Schema): string[] {
  const isGroup = schema.properties !== undefined;
  const isItem = path.endsWith('[]') || path.endsWith('.*');
  const isOpen = isGroup
    ? schema.additionalProperties !== false
    : schema.type === 'object' && typeof schema.additionalProperties !== 'object';
  return [
    ...(schema.description === undefined ? [`${path}: no description`] : []),
    ...(!isGroup && !isItem && schema.examples === undefined ? [`${path}: no example`] : []),
    ...(isOpen ? [`${path}: accepts unknown fields`] : []),
  ];
}
