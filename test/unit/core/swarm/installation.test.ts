import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { load } from 'js-yaml';
import {
  applyInstallationOptions,
  readInstallationOptions,
  type InstallationOptions,
} from '../../../../src/core/swarm/installation/options';
import {
  controlNetworkSpec,
  buildInitialOperatorService,
} from '../../../../src/core/swarm/installation/initial-service';
import {
  withRootKey,
  type ServiceSpec,
} from '../../../../src/core/swarm/installation/service-spec';
import { stackOf } from '../../../support/stack-service';

const MANIFESTS = join(__dirname, '../../../../manifests');
const manifest = (name: string): string => join(MANIFESTS, `${name}.yaml`);

const SECRETS = {
  'pgswarm-git-token': 's1',
  'pgswarm-git-webhook': 's2',
  'pgswarm-git-key': 's3',
  'pgswarm-git-known-hosts': 's4',
};
/** The Git options used in the example manifest. */
const GIT: InstallationOptions = {
  git: 'https://git.example.com/team/fleet.git',
  gitBranch: 'main',
  gitPath: 'clusters',
  gitPoll: '30s',
  gitWebhook: true,
};

function chosen(
  before: ServiceSpec,
  choices: InstallationOptions,
  secrets: object = SECRETS,
): ServiceSpec {
  const wanted = applyInstallationOptions(before, choices, { ...secrets });
  if (wanted.kind === 'problem') throw new Error(wanted.message);
  return wanted.spec;
}

function refused(choices: InstallationOptions, secrets: object = SECRETS): string {
  const wanted = applyInstallationOptions(buildInitialOperatorService('pgswarm:dev'), choices, {
    ...secrets,
  });
  return wanted.kind === 'problem' ? wanted.message : '';
}

const environment = (spec: ServiceSpec): readonly string[] =>
  spec.TaskTemplate.ContainerSpec.Env ?? [];

describe('a first installation', () => {
  const options = { stack: 'pgswarm', service: 'operator', secrets: SECRETS };
  for (const [files, choices] of [
    [['pgswarm'], {}],
    [['pgswarm', 'page'], { page: 7780 }],
    [['pgswarm', 'gitops'], GIT],
    [['pgswarm', 'page', 'gitops'], { page: 7780, ...GIT }],
  ] as const) {
    it(`matches docker stack deploy with ${files.join(' + ')}`, () => {
      const { service } = stackOf(files.map(manifest), options);
      expect(chosen(buildInitialOperatorService('pgswarm:dev'), choices)).to.deep.equal(service);
    });
  }

  it('supports the options that the stack file reads from variables', () => {
    const variables = {
      PGSWARM_IMAGE: 'registry.example.com/pgswarm:1',
      PGSWARM_LOG_LEVEL: 'debug',
      PGSWARM_METRICS_PORT: 'off',
    };
    const { service } = stackOf([manifest('pgswarm')], { ...options, variables });
    const choices = { logLevel: 'debug', metricsPort: 'off' };
    const spec = chosen(buildInitialOperatorService('registry.example.com/pgswarm:1'), choices);
    expect(spec).to.deep.equal(service);
  });

  it('creates the same network as the stack file', () => {
    const { networks } = stackOf([manifest('pgswarm')], options);
    expect(networks['control']).to.deep.equal(controlNetworkSpec(undefined));
  });

  it('covers all secrets in the GitOps manifest', () => {
    const { secrets } = load(readFileSync(manifest('gitops'), 'utf8')) as { secrets: object };
    expect(Object.keys(SECRETS)).to.include.members(Object.keys(secrets));
  });
});

describe('updating an installation', () => {
  /** A service that a user has customized with a stack file and `docker service update`. */
  const own = chosen(
    withRootKey(buildInitialOperatorService('registry.example.com/pgswarm:1.0.0@sha256:1'), 'k1'),
    { page: 7780, watch: '/srv/clusters' },
  );
  const before: ServiceSpec = {
    ...own,
    TaskTemplate: {
      ...own.TaskTemplate,
      LogDriver: { Name: 'journald' },
      Networks: [{ Target: 'n1' }, { Target: 'proxy' }],
      ForceUpdate: 3,
    },
  };

  it('changes nothing without options', () => {
    expect(chosen(before, {})).to.equal(before);
  });

  it('changes nothing if the options already match', () => {
    const again = { page: true, watch: '/srv/clusters', metricsPort: '7701', logLevel: 'info' };
    expect(chosen(before, again)).to.deep.equal(before);
    const image = { name: 'registry.example.com/pgswarm:1.0.0', pinned: null };
    expect(chosen(before, { image })).to.deep.equal(before);
  });

  it('changes only the specified options', () => {
    const after = chosen(before, { logLevel: 'debug' });
    const { Env: variables, ...container } = after.TaskTemplate.ContainerSpec;
    const { Env: earlier, ...others } = before.TaskTemplate.ContainerSpec;
    expect(container).to.deep.equal(others);
    expect(variables).to.deep.equal(
      earlier!.map((each) =>
        each === 'PGSWARM_LOG_LEVEL=info' ? 'PGSWARM_LOG_LEVEL=debug' : each,
      ),
    );
    const { ContainerSpec: _, ...template } = after.TaskTemplate;
    expect(template).to.deep.include({ LogDriver: { Name: 'journald' }, ForceUpdate: 3 });
  });

  it('restores the original service when an option is reverted', () => {
    const bare = chosen(before, { page: false, watch: false });
    expect(bare.EndpointSpec).to.deep.equal({ Mode: 'dnsrr' });
    expect(environment(bare).join(' ')).not.to.match(/PAGE|WATCH/);
    expect(chosen(bare, { page: 7780, watch: '/srv/clusters' })).to.deep.equal(before);
    expect(chosen(chosen(before, GIT), { git: false })).to.deep.equal(before);
  });

  it('replaces the Git token with another secret, and keeps it afterwards', () => {
    const replaced = chosen(chosen(before, GIT), { gitToken: 'pgswarm-git-key' });
    const after = chosen(replaced, GIT);
    const names = after.TaskTemplate.ContainerSpec.Secrets?.map((each) => each.SecretName);
    expect(names).to.include('pgswarm-git-key').and.not.include('pgswarm-git-token');
    expect(environment(after)).to.include('PGSWARM_GIT_TOKEN_FILE=/run/secrets/pgswarm-git-key');
  });

  it('changes both the container port and the published port of the page', () => {
    const { EndpointSpec: endpoint } = chosen(before, { page: 8080 });
    expect(endpoint?.Ports).to.deep.equal([
      { Protocol: 'tcp', TargetPort: 8080, PublishedPort: 8080, PublishMode: 'host' },
    ]);
    expect(environment(chosen(before, { page: 8080 }))).to.include('PGSWARM_PAGE_PORT=8080');
  });

  it('publishes the page only if a port is named', () => {
    const bare = chosen(before, { page: false });
    const tunneled = chosen(bare, { page: true });
    expect(tunneled.EndpointSpec).to.deep.equal({ Mode: 'dnsrr' });
    expect(environment(tunneled)).to.include('PGSWARM_PAGE_PORT=7780');
    expect(chosen(tunneled, { page: 7780 })).to.deep.equal(before);
    expect(chosen(tunneled, { page: false })).to.deep.equal(bare);
    for (const spec of [tunneled, before]) {
      expect(chosen(bare, readInstallationOptions(spec))).to.deep.equal(spec);
    }
  });

  it('stores `--allow-images any` as a pattern, because the default is narrower', () => {
    expect(environment(chosen(before, { allowImages: 'any' }))).to.include(
      'PGSWARM_ALLOW_IMAGES=*',
    );
  });

  it('keeps revoked page links invalid when the page is re-enabled', () => {
    const container = before.TaskTemplate.ContainerSpec;
    const Env = container.Env!.map((each) => each.replace('SALT=', 'SALT=2'));
    const template = { ...before.TaskTemplate, ContainerSpec: { ...container, Env } };
    const off = chosen({ ...before, TaskTemplate: template }, { page: false });
    expect(environment(chosen(off, { page: true }))).to.include('PGSWARM_PAGE_SALT=2');
  });

  it('pins the image to its registry digest', () => {
    const name = 'registry.example.com/pgswarm:2.0.0';
    const platforms = [{ Architecture: 'arm64', OS: 'linux' }];
    const pinned = { image: `${name}@sha256:2`, platforms };
    const after = chosen(before, { image: { name, pinned } });
    expect(after.TaskTemplate.ContainerSpec.Image).to.equal(`${name}@sha256:2`);
    expect(after.TaskTemplate.Placement).to.deep.equal({
      Constraints: ['node.role == manager'],
      Platforms: platforms,
    });
    expect(after.Labels).to.include({ 'com.docker.stack.image': name });
  });

  it('replaces the token with a key for an SSH repository', () => {
    const after = chosen(chosen(before, GIT), { git: 'git@git.example.com:team/fleet' });
    const { Secrets: secrets } = after.TaskTemplate.ContainerSpec;
    expect(secrets?.map((each) => each.SecretName)).to.deep.equal([
      ...['pgswarm-git-key', 'pgswarm-git-known-hosts', 'pgswarm-git-webhook', 'pgswarm.root-key'],
    ]);
    expect(environment(after).join(' ')).not.to.include('TOKEN');
  });
});

describe('an invalid installation option', () => {
  for (const [what, choices, says] of [
    ['a branch without a repository', { gitBranch: 'main' }, 'Specify one with --git'],
    ['an invalid repository', { git: 'fleet' }, 'is not a valid repository'],
    ['a key that does not exist', { git: 'git@h:fleet' }, 'docker secret create pgswarm-git-key'],
    ['a webhook without a secret', { ...GIT, git: 'git://h/fleet' }, 'secret pgswarm-git-webhook'],
    ['a CA that does not exist', { ...GIT, gitCa: 'ours' }, 'docker secret create ours'],
    ['a relative directory', { watch: 'clusters' }, 'not an absolute path'],
    ['a port conflict', { page: 7701 }, 'Port 7701 cannot be used for both metrics and the web UI'],
  ] as const) {
    it(`is rejected with a hint: ${what}`, () => {
      expect(refused(choices, {})).to.include(says);
    });
  }
});
