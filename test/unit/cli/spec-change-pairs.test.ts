/** A plan must show every changed field, whatever else changes in the same edit. */
import { isDeepStrictEqual } from 'node:util';
import { expect } from 'chai';
import { validateDocument } from '../../../src/adapters/files/documents';
import { listSpecChanges, type SpecChange } from '../../../src/cli/text/spec-changes';
import { applySpecDefaults } from '../../../src/core/reconcile/cluster-file/defaults';
import { type Spec } from '../../../src/core/model/spec/spec';
import { document, withDirectAccess } from '../../support/documents';
import { planPathOf } from '../../support/plan-paths';
import { editOf, specFields } from '../../support/spec-edits';

type Tree = Readonly<Record<string, unknown>>;

interface Edit {
  readonly name: string;
  readonly shown: RegExp;
  /** The smallest part of the cluster file that contains the edit. */
  readonly keys: readonly string[];
  readonly before: Tree;
  readonly after: Tree;
  readonly parts: Readonly<Record<'before' | 'after', Partial<Spec>>>;
}

const isTree = (value: unknown): value is Tree => typeof value === 'object' && value !== null;

function findEditedKeys(before: unknown, after: unknown): readonly string[] {
  if (!isTree(before) || !isTree(after)) return [];
  const [key, ...others] = Object.keys({ ...before, ...after }).filter(
    (each) => !isDeepStrictEqual(before[each], after[each]),
  );
  if (key === undefined || others.length > 0) return [];
  return [key, ...findEditedKeys(before[key], after[key])];
}

/** Copies a part of `source` into `target`, along with any parent that `target` lacks. */
function graft(target: unknown, source: unknown, [key, ...rest]: readonly string[]): unknown {
  if (key === undefined || !isTree(target) || !isTree(source)) return source;
  const entries = Object.entries({
    ...target,
    [key]: graft(target[key], source[key], rest),
  }).filter(([, value]) => value !== undefined);
  return Array.isArray(target) ? entries.map(([, value]) => value) : Object.fromEntries(entries);
}

const sectionOf = ({ keys }: Pick<Edit, 'keys'>): readonly string[] => keys.slice(0, 2);
/** The defaults that depend on other sections are fixed, so that the edits cannot cancel out. */
const specOf = (file: unknown): Spec => applySpecDefaults(withDirectAccess(file));
const pathsOf = (changes: readonly SpecChange[]): string =>
  changes.map(({ path }) => path).join('\n');

const BASE = specOf(document());

/** Returns the fields of `Spec` that one section of a cluster file sets. */
function partOf(file: Tree, section: readonly string[]): Partial<Spec> {
  const fields = Object.entries(specOf(graft(document(), file, section)));
  return Object.fromEntries(
    fields.filter(([key, value]) => !isDeepStrictEqual(value, BASE[key as keyof Spec])),
  );
}

/** Returns the edits that the plan omits if they are made together in different sections. */
function findOmittedAcrossSections(first: Edit, second: Edit): readonly Edit[] {
  const specAt = (side: 'before' | 'after'): Spec => {
    const [a, b] = [first.parts[side], second.parts[side]];
    // Merging converted parts is much faster, but two sections can set the same field of `Spec`.
    if (!Object.keys(a).some((key) => key in b)) return { ...BASE, ...a, ...b };
    const file = graft(document(), first[side], sectionOf(first));
    return specOf(graft(file, second[side], sectionOf(second)));
  };
  const paths = pathsOf(listSpecChanges(specAt('before'), specAt('after')));
  return [first, second].filter(({ shown }) => !shown.test(paths));
}

/**
 * Whether the plan omits `edit` if it is made together with `other` in the same section. Returns
 * null if the two fields exclude each other.
 */
function isOmittedWithinSection(edit: Edit, other: Edit): boolean | null {
  const files = [
    graft(other.before, edit.before, edit.keys),
    graft(other.after, edit.before, edit.keys),
    graft(other.after, edit.after, edit.keys),
  ];
  // Unlike the other sections, `bootstrap` cannot be converted unless it is valid.
  const isBootstrap = edit.keys.includes('bootstrap');
  if (isBootstrap && files.some((file) => validateDocument(file).spec === null)) return null;
  const [before, half, after] = files.map((file) =>
    specOf(graft(document(), file, sectionOf(edit))),
  ) as [Spec, Spec, Spec];
  if (isDeepStrictEqual(half, after)) return null;
  const changes = listSpecChanges(before, after);
  // Several fields can share one path, so the edit must also make a difference to the plan.
  return (
    !edit.shown.test(pathsOf(changes)) || isDeepStrictEqual(changes, listSpecChanges(before, half))
  );
}

describe('a plan for two changed fields', () => {
  let edits: readonly Edit[];
  before(() => {
    edits = specFields()
      // Changing only this field always yields an invalid file.
      .filter(({ path }) => path.join('.') !== 'spec.bootstrap.restore.remote')
      .map((field) => {
        const [before, after] = editOf(field) as [Tree, Tree];
        const keys = findEditedKeys(before, after);
        const section = sectionOf({ keys });
        const parts = { before: partOf(before, section), after: partOf(after, section) };
        return { name: field.path.join('.'), shown: planPathOf(field), keys, before, after, parts };
      });
  });

  const isSameSection = (a: Edit, b: Edit): boolean => a.keys[1] === b.keys[1];

  it('shows both if they are in different sections', () => {
    const pairs = edits.flatMap((first, index) =>
      edits
        .slice(index + 1)
        .filter((second) => !isSameSection(first, second))
        .map((second) => [first, second] as const),
    );
    const omitted = pairs.flatMap(([first, second]) =>
      findOmittedAcrossSections(first, second).map(
        ({ name }) => `${name} in ${first.name} and ${second.name}`,
      ),
    );
    expect(omitted).to.deep.equal([]);
    expect(pairs.length).to.be.above(10_000);
  });

  it('shows both if they are in the same section', () => {
    const results = edits.flatMap((edit) =>
      edits
        .filter((other) => other !== edit && isSameSection(edit, other))
        .map((other) => ({
          pair: `${edit.name} with ${other.name}`,
          isOmitted: isOmittedWithinSection(edit, other),
        })),
    );
    const pairsWith = (outcome: boolean): readonly string[] =>
      results.filter(({ isOmitted }) => isOmitted === outcome).map(({ pair }) => pair);
    expect(pairsWith(true)).to.deep.equal([]);
    expect(pairsWith(false))
      .to.include('spec.postgres.allowMd5Passwords with spec.postgres.parameters.*')
      .and.to.have.length.above(results.length / 2);
  });
});
