import { expect } from 'chai';
import {
  DeclaredObjectsReconciler,
  type DeclaredObjectsReconcilerOptions,
} from '../../src/instance/postgres/declared-objects-reconciler';

describe('the reconciler of roles and databases', () => {
  // A root key rotation leaves an empty list of logins, and subscriptions wait for this result.
  it('reports a result if the lists are empty', async () => {
    const settings = { logins: {} };
    const values = { assignment: { settings } };
    const state = { values, set: (changes: object) => Object.assign(values, changes) };
    const options = { state } as unknown as DeclaredObjectsReconcilerOptions;
    await new DeclaredObjectsReconciler(options).run();
    expect(values).to.have.deep.property('declared', {
      settings,
      problem: null,
      passwordsChanged: [],
    });
  });
});
