/** What `pgswarm install` and `upgrade` do around the deployment: checks, images and advice. */
import { expect } from 'chai';
import { restore, stub } from 'sinon';
import { Docker } from '../../../src/adapters/swarm/docker';
import { collectSwarmDiagnostics } from '../../../src/adapters/swarm/diagnostics';
import { ImageClient } from '../../../src/adapters/swarm/images';
import { InstallationClient } from '../../../src/adapters/swarm/installation';
import { version } from '../../../src/adapters/version';
import { IMAGE_SUBCOMMANDS } from '../../../src/cli/commands/image';
import { addBuildName } from '../../../src/cli/image-build-name';
import { runCli } from '../../../src/cli/main';
import { type SwarmConnection } from '../../../src/cli/ports';
import { formatLocalImageName } from '../../../src/core/swarm/services/image-name';
import { portsOf, recordingOutput, world } from '../../support/cli-ports';
import { DockerImages, image } from '../../support/docker-images';
import { DockerService, emptySwarm } from '../../support/docker-service';

const DEFAULT = formatLocalImageName(version());

describe('the first installation', () => {
  let docker: DockerService;
  let local: DockerImages;
  let other: DockerImages;
  let managers: number;
  let mtu: number;

  beforeEach(async () => {
    [docker, local, other] = [new DockerService(), new DockerImages(), new DockerImages()];
    await Promise.all([docker.start(), local.start(), other.start()]);
    local.nodes = ['n1', 'n2'];
    local.images = { [DEFAULT]: image('first') };
    [managers, mtu] = [3, 1500];
    // A real build needs the compiled program. cli-image.test.ts covers it.
    stub(IMAGE_SUBCOMMANDS, 'build').callsFake(() => {
      local.images[DEFAULT] = image('built');
      return Promise.resolve();
    });
  });
  afterEach(() => {
    restore();
    for (const each of [docker, local, other]) each.stop();
  });

  async function pgswarm(line: string, answer: string | null = null): Promise<string> {
    const output = recordingOutput(answer);
    const ports = portsOf(await world(null), output);
    const at = ({ address }: { readonly address: string }): Docker =>
      new Docker({ address, certificates: null });
    const connect = (): SwarmConnection => ({
      ...ports.connect(),
      installation: () => new InstallationClient(at(docker), true),
      images: (signal, address) =>
        new ImageClient(at(address === undefined ? local : other), signal),
      collectDiagnostics: async () => ({
        ...(await collectSwarmDiagnostics(emptySwarm(managers))),
        machine: { value: { link: { name: 'wg0', mtu }, disk: null } },
      }),
    });
    return `${await runCli(line.split(' '), { ...ports, connect })}: ${output.text()}`;
  }

  const deployed = (): string | undefined => docker.spec?.TaskTemplate.ContainerSpec.Image;

  it('prints the address of the web UI, the advice and the next command', async () => {
    const text = await pgswarm('install --page 7780');
    expect(text).to.match(/^0: /).and.include('http://192.0.2.1:7780/');
    expect(text).to.include('--move-swarm-lead').and.include('pgswarm init orders');
    expect(text).not.to.match(/warning|not installed/);
    expect(await pgswarm('install')).not.to.match(/--move-swarm-lead|pgswarm init/);
  });

  it("reports doctor's problems, and installs anyway", async () => {
    managers = 2;
    const text = await pgswarm('install');
    expect(text)
      .to.match(/^0: warning: .*managers/)
      .and.not.include('--move-swarm-lead');
    expect(deployed()).to.equal(DEFAULT);
  });

  for (const [line, expected] of [
    ['install', '1420'],
    ['install --mtu 1380', '1380'],
  ] as const) {
    it(`creates a network with an MTU of ${expected} on a VPN for "${line}"`, async () => {
      mtu = 1420;
      expect(await pgswarm(line)).not.to.include('warning');
      const network = docker.requests.find(({ call }) => call === 'POST /networks/create');
      expect(network?.body).to.deep.include({
        Options: { 'com.docker.network.driver.mtu': expected },
      });
    });
  }

  for (const [line, answer] of [
    ['install --build', null],
    ['install', 'y'],
  ] as const) {
    it(`builds and distributes a missing image for "${line}" and the answer ${answer}`, async () => {
      local.images = {};
      expect(await pgswarm(line, answer)).to.match(/^0: /);
      expect(other.images[DEFAULT]).to.eql(image('built'));
      expect(deployed()).to.equal(DEFAULT);
    });
  }

  it('builds nothing without consent', async () => {
    local.images = {};
    for (const answer of [null, '', 'no']) {
      expect(await pgswarm('install', answer)).to.match(/^1: .*add --build/);
    }
    expect([local.images, docker.spec]).to.eql([{}, null]);
  });

  it('upgrades to each rebuild, whether or not it could take the usual name', async () => {
    await pgswarm('install');
    for (const [day, name] of [`${DEFAULT}-next`, DEFAULT].entries()) {
      local.images[name] = { ...image(name), Created: `2026-02-0${day + 1}T00:00:00Z` };
      const signal = new AbortController().signal;
      const images = new ImageClient(
        new Docker({ address: local.address, certificates: null }),
        signal,
      );
      const unique = await addBuildName(images, DEFAULT, name);
      expect(await pgswarm('upgrade --build')).to.match(/^0: /);
      expect(deployed()).to.equal(unique);
      expect(other.images).to.have.property(unique!);
    }
    expect(await pgswarm('upgrade')).to.include('No changes were made');
  });
});
