/** Derives images with other versions of PostgreSQL and Node.js from the product image. */
import { join } from 'node:path';
import { docker, type Docker } from './docker';
import { productImage } from './images';
import { runInImage } from './in-image';
import { step } from './progress';
import { LabError, run } from './shell';
import { repository } from './stage';

const PROGRAMS = join(repository, '.build/postgresql');
/** Images with this version also get the Node.js release of the default base image. */
const VERSION_WITH_NEW_NODE = 18;
/** This version is unpacked from Debian's packages, and keeps their directory layout. */
const DEBIAN_VERSION = '15';

/** Returns the name of the image. With `previous`, the image supports a major upgrade. */
export async function buildVersionImage(
  daemon: Docker,
  version: number,
  previous?: number,
): Promise<string> {
  const tag = `pgswarm:dev-pg${version}${previous === undefined ? '' : `-from${previous}`}`;
  const versions = (previous === undefined ? [version] : [previous, version]).map(String);
  const node = version === VERSION_WITH_NEW_NODE ? ['node'] : [];
  const dockerfile = [
    `FROM ${productImage}`,
    'USER root',
    // The programs contain the path at which they were installed, so the image provides it too.
    `RUN rm -r /usr/lib/postgresql && mkdir -p ${repository}/.build && ln -s /usr/lib/postgresql ${PROGRAMS}`,
    ...versions.map((each) =>
      each === DEBIAN_VERSION
        ? `COPY ${each}/usr /usr`
        : `COPY ${each} /usr/lib/postgresql/${each}`,
    ),
    ...node.map(() => 'COPY node /opt/node\nRUN ln -s /opt/node/bin/node /usr/local/bin/node'),
    `ENV PG_MAJOR=${version} PATH=/usr/lib/postgresql/${version}/bin:/usr/local/bin:/usr/bin:/bin`,
    ...(previous === undefined ? [] : [`ENV PG_PREVIOUS_MAJOR=${previous}`]),
    'USER postgres',
  ].join('\n');
  await step(`building the image ${tag}`, async () => {
    for (const name of [...versions, ...node]) await installPrograms(daemon, name);
    const build = ['build', '--quiet', '--tag', tag, '--file', '-', PROGRAMS];
    await docker(daemon, build, { input: dockerfile });
  });
  return tag;
}

/** Debian's packages are downloaded in the product image, because the host may not run Debian. */
async function installPrograms(daemon: Docker, name: string): Promise<void> {
  const command = ['bash', join(repository, 'test/version-programs.sh'), name];
  if (![DEBIAN_VERSION, '19'].includes(name)) await run(command);
  else if ((await runInImage(daemon, productImage, command)) !== 0) {
    throw new LabError(`Could not download the packages of PostgreSQL ${name}.`);
  }
}
