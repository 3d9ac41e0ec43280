import { expect } from 'chai';
import { validateDocument } from '../../../../src/adapters/files/documents';
import { listRequiredSecrets } from '../../../../src/core/availability/recovery-files/contents';
import { checkAllowlists } from '../../../../src/core/reconcile/cluster-file/allowlists';
import { readSpecDraft } from '../../../../src/core/model/spec/draft';
import { restrictions } from '../../../support/restrictions';
import { applySpecDefaults } from '../../../../src/core/reconcile/cluster-file/defaults';
import { type PostgresCluster } from '../../../../src/core/model/spec/generated';
import { listSecretReferences } from '../../../../src/core/model/spec/secret-references';
import { type Spec } from '../../../../src/core/model/spec/spec';
import { type DesiredServiceSpec } from '../../../../src/core/model/steps';
import { buildDesiredSwarmObjects } from '../../../../src/core/swarm/services/desired';
import { mergeUserSettings } from '../../../../src/core/swarm/services/user-settings';
import { document } from '../../../support/documents';
import { editOf, specFields } from '../../../support/spec-edits';
import { surroundings } from '../../../support/swarm-objects';

function serviceOf(spec: Spec): DesiredServiceSpec {
  const importSource = spec.bootstrap?.import;
  const inputs = { ...surroundings, ...(importSource === undefined ? {} : { importSource }) };
  return buildDesiredSwarmObjects(spec, inputs).services[0]!.spec;
}

/** Lists the user's secrets in a service as `FILE=SECRET`. */
const mountsOf = ({ TaskTemplate }: DesiredServiceSpec): readonly string[] =>
  (TaskTemplate.ContainerSpec['Secrets'] as { SecretName: string; File: { Name: string } }[])
    .filter(({ SecretName }) => !SecretName.startsWith('pgswarm.'))
    .map(({ SecretName, File }) => `${File.Name}=${SecretName}`);

describe('the secrets of a spec', () => {
  const fields = specFields().filter(
    ({ path, schema }) =>
      path.some((key) => /secret/i.test(key)) ||
      /(Docker|Swarm) secret/.test(JSON.stringify(schema)),
  );

  it('are recognized in the schema', () => {
    expect(fields.map(({ path }) => path.join('.'))).to.include.members([
      'spec.tls.secret',
      'spec.subscriptions.*.from.passwordSecret',
    ]);
  });

  for (const field of fields) {
    const pattern = field.path.join('.');
    it(`include ${pattern}`, () => {
      const file = editOf(field)[1] as PostgresCluster;
      const spec = validateDocument(file).spec!;
      const references = listSecretReferences(file.spec).filter(
        ({ path }) => path.replaceAll(/\[\d+\]/g, '.*') === pattern,
      );
      expect(references, 'listSecretReferences').to.have.length.above(0);
      const refused = checkAllowlists(readSpecDraft(file.spec), restrictions());
      const required = listRequiredSecrets(spec).map(({ name }) => name);
      for (const { name, path, file: mounted } of references) {
        const keys = path.split(/[.[\]]+/).filter((key) => key !== '');
        expect(file).to.have.nested.property(keys.join('.'), name);
        expect(refused.find((each) => each.path === path)?.hint).to.include('--allow-secrets');
        expect(mountsOf(serviceOf(spec))).to.include(`${mounted}=${name}`);
        expect(required.includes(name), 'recovery file').to.equal(keys[1] !== 'bootstrap');
      }
      const plain = serviceOf(applySpecDefaults(document()));
      expect(mountsOf(mergeUserSettings(plain, serviceOf(spec))), 'after removal').to.deep.equal(
        [],
      );
    });
  }

  it('keep their order in service definitions and recovery files', () => {
    const subscription = (name: string, passwordSecret: string) => ({
      name,
      publications: ['p'],
      from: { hosts: ['h'], user: 'u', passwordSecret },
    });
    const spec = applySpecDefaults(
      document({
        postgres: { version: 17, networkSuperuser: { passwordSecret: 'su' } },
        roles: [
          { name: 'web', passwordSecret: 'w' },
          { name: 'x' },
          { name: 'api', passwordSecret: 'w' },
        ],
        subscriptions: [subscription('a', 's2'), subscription('b', 's1'), subscription('c', 's2')],
        tls: { secret: 't' },
        archive: { remote: { secret: 'r', volume: 'copies' } },
        bootstrap: { import: { secret: 'i' } },
      }),
    );
    expect(mountsOf(serviceOf(spec)).join(' ')).to.equal(
      'tls=t password.web=w password.api=w password.postgres=su publisher.s2=s2 publisher.s1=s1 remote=r import=i',
    );
    expect(
      listRequiredSecrets(spec)
        .map(({ name }) => name)
        .join(' '),
    ).to.equal('r t w w su s2 s1 s2');
  });
});
