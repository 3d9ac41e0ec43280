import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { validateDocument } from '../../../../src/adapters/files/documents';
import {
  buildDesiredSwarmObjects,
  buildSecretMount,
} from '../../../../src/core/swarm/services/desired';
import { diffServiceSpec } from '../../../../src/core/swarm/services/diff';
import {
  mergeUserSettings,
  withLogRotation,
} from '../../../../src/core/swarm/services/user-settings';
import { type Spec } from '../../../../src/core/model/spec/spec';
import {
  type DesiredServiceSpec,
  type DesiredSwarmObjects,
} from '../../../../src/core/model/steps';
import { serviceSpec } from '../../../support/swarm-objects';
import { listFormerDefaults } from '../../../../src/core/model/spec/former-defaults';
import { decodeSpecRecord } from '../../../../src/adapters/stored/spec-record';

interface Released {
  readonly document: unknown;
  /** The spec as that release stored it. */
  readonly spec: Spec;
  readonly objects: DesiredSwarmObjects;
}

/** The specs and objects that version 0.1.0 generated from its examples. */
const RELEASED = JSON.parse(
  readFileSync(join(__dirname, '../../../golden/release/0.1.0.json'), 'utf8'),
) as Readonly<Record<string, Released>>;

describe('a cluster created by an earlier version', () => {
  for (const [file, { document, objects, ...record }] of Object.entries(RELEASED)) {
    const { spec: stored } = decodeSpecRecord(record);
    const around = {
      ...{ uid: 'uid', image: 'pgswarm:0.1.0', first: null },
      nodeIds: Object.fromEntries(stored.servers.map(({ name }) => [name, `id-of-${name}`])),
      fingerprints: { control: 'c', replication: 'r', owner: 'o', endpoint: 'e' },
    };

    it(`keeps running without a restart: ${file}`, () => {
      expect(buildDesiredSwarmObjects(stored, around)).to.deep.equal(objects);
      for (const { spec } of objects.services) {
        expect(diffServiceSpec(spec, spec)).to.deep.equal([]);
      }
    });

    it(`has the same spec when its file is applied again: ${file}`, () => {
      const others = [{ ...stored, subnet: stored.network.subnet }];
      const formerDefaults = new Map([[stored.cluster, listFormerDefaults({ spec: stored })]]);
      const context = { nodes: [], networks: [], formerDefaults };
      expect(validateDocument(document, others, context).spec).to.deep.equal(stored);
    });
  }
});

const container = (spec: DesiredServiceSpec): Readonly<Record<string, unknown>> =>
  spec.TaskTemplate.ContainerSpec;

/** Adds typical `docker service update` changes and Docker's own defaults. */
function edited(spec: DesiredServiceSpec): DesiredServiceSpec {
  const { TaskTemplate: template } = spec;
  const { Env, Mounts } = template.ContainerSpec as { Env: string[]; Mounts: unknown[] };
  return {
    ...spec,
    Labels: { ...spec.Labels, team: 'shop' },
    TaskTemplate: {
      ...template,
      ...{ ForceUpdate: 3, Resources: { Limits: { MemoryBytes: 1 } } },
      LogDriver: { Name: 'journald' },
      Placement: {
        Constraints: [...template.Placement.Constraints, 'node.role==worker'],
        ...{ Platforms: [{ OS: 'linux' }] },
      },
      Networks: [...template.Networks, { Target: 'shop' }],
      ContainerSpec: {
        ...template.ContainerSpec,
        Env: [...Env, 'TZ=Europe/Berlin'],
        Mounts: [...Mounts, { Type: 'bind', Source: '/certs', Target: '/certs' }],
      },
    },
  };
}

const limits = { cpus: 2, memoryBytes: 1024 ** 3 };
const FROM_SPEC = {
  resources: { limits, reservations: { cpus: 0, memoryBytes: 0 } },
  ulimits: { nofile: 65_536 },
  logging: { driver: 'json-file', options: { 'max-size': '1m' } },
};

describe('user-defined service settings', () => {
  it('are preserved by an update', () => {
    const before = edited(serviceSpec());
    const after = mergeUserSettings(serviceSpec({ image: 'new:1' }), before);
    expect(container(after)['Image']).to.equal('new:1');
    const { Placement, ...template } = before.TaskTemplate;
    expect(after).to.deep.equal({
      ...before,
      TaskTemplate: {
        ...template,
        // The platforms are dropped because they belong to the old image.
        Placement: { Constraints: Placement.Constraints },
        ContainerSpec: { ...container(before), Image: 'new:1' },
      },
    });
  });

  it('are removed if they conflict with the spec or were left by pgswarm', () => {
    const own = serviceSpec();
    const before = edited(own);
    const seen = {
      ...before,
      Labels: { ...before.Labels, 'dev.pgswarm.old': 'x' },
      Mode: { Global: {} },
      TaskTemplate: {
        ...before.TaskTemplate,
        Placement: { Constraints: ['node.id == node7'] },
        ContainerSpec: {
          ...container(own),
          Env: ['PGSWARM_SERVER=pg9'],
          Mounts: [{ Type: 'volume', Source: 'x', Target: '/var/lib/pgswarm/source' }],
        },
      },
    };
    const after = mergeUserSettings(own, seen);
    expect(after.Labels).to.deep.equal({ ...own.Labels, team: 'shop' });
    expect(after.Mode).to.deep.equal(own.Mode);
    expect(after.TaskTemplate.Placement).to.deep.equal(own.TaskTemplate.Placement);
    expect(container(after)).to.deep.equal(container(own));
  });

  it('are overridden by the spec, and removed when the spec drops them', () => {
    const wanted = serviceSpec(FROM_SPEC);
    const after = mergeUserSettings(wanted, edited(serviceSpec()));
    expect(diffServiceSpec(wanted, after)).to.deep.equal([]);
    expect(after.TaskTemplate.Resources).to.deep.equal({
      Limits: { NanoCPUs: 2e9, MemoryBytes: 1024 ** 3 },
      Reservations: { NanoCPUs: 0, MemoryBytes: 0 },
    });
    expect(diffServiceSpec(serviceSpec(), after)).to.deep.equal([
      'setting logging not in the spec',
      'setting resources not in the spec',
      'setting ulimits.nofile not in the spec',
    ]);
    const without = mergeUserSettings(serviceSpec(), after);
    expect(without.TaskTemplate).not.to.have.any.keys('Resources', 'LogDriver');
    expect(container(without)).not.to.have.property('Ulimits');
    expect(diffServiceSpec(serviceSpec(), without)).to.deep.equal([]);
  });

  it('are compared if the spec sets them', () => {
    const wanted = serviceSpec(FROM_SPEC);
    const LogDriver = { Name: 'json-file', Options: { 'max-size': '1m', labels: 'x' } };
    const Resources = { Limits: { MemoryBytes: 5 } };
    const template = { ...wanted.TaskTemplate, LogDriver, Resources };
    expect(diffServiceSpec(wanted, { ...wanted, TaskTemplate: template })).to.deep.equal([
      'limit of NanoCPUs missing → 2000000000',
      'limit of memory 5 → 1073741824',
      'log driver option labels not in the spec',
    ]);
  });
});

describe('container logs', () => {
  it('are rotated unless a log driver is configured', () => {
    expect(withLogRotation(serviceSpec()).TaskTemplate.LogDriver).to.deep.equal({
      Name: 'json-file',
      Options: { 'max-size': '20m', 'max-file': '5' },
    });
    const chosen = edited(serviceSpec());
    expect(withLogRotation(chosen)).to.equal(chosen);
  });
});

describe('secrets that the spec no longer uses', () => {
  const withSecrets = (...files: string[]): DesiredServiceSpec => {
    const { spec } = Object.values(RELEASED)[0]!.objects.services[0]!;
    const Secrets = ['control', ...files].map((file) => buildSecretMount(file, file));
    return {
      ...spec,
      TaskTemplate: {
        ...spec.TaskTemplate,
        ContainerSpec: { ...spec.TaskTemplate.ContainerSpec, Secrets },
      },
    };
  };
  const differences = { remote: 1, tls: 1, 'password.app': 0, 'publisher.legacy': 0 };
  for (const [file, count] of Object.entries(differences)) {
    it(`unmounts ${file} ${count > 0 ? 'immediately' : 'at the next update'}`, () => {
      const seen = withSecrets(file, 'added-by-user');
      expect(diffServiceSpec(withSecrets(), seen)).to.have.length(count);
      expect(mergeUserSettings(withSecrets(), seen)).to.deep.equal(withSecrets('added-by-user'));
    });
  }
});
