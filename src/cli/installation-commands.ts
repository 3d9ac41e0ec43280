/** Defines the commands that install and maintain the operators. */
import { Argument, type Command, Option } from 'commander';
import { count, names, port, portOrOff, seconds } from './arguments';
import { describe } from './text/describe';
import { type ExitCode } from './exit';
import { lazy } from './lazy';
import { type CliPorts } from './ports';
import { type ImageOptions } from './commands/image';
import { type RootKeyOptions } from './commands/root-key';
import { type InstallOptions, type UpgradeOptions } from './commands/install';

type Finished = (code: ExitCode) => void;

export const installationCommands = (ports: CliPorts, finished: Finished): readonly Command[] => [
  describe('image')
    .addArgument(new Argument('<ACTION>', 'build, push or load').choices(['build', 'push', 'load']))
    .argument('[NAME]', 'the image to push or load; default: the one that build creates')
    .option('--postgres <VERSION>', 'build: major version of PostgreSQL; default 17', count)
    .option('--from <IMAGE>', 'build: use the PostgreSQL and the extensions of this image')
    .option('--tag <NAME>', 'build: name of the new image; default pgswarm:VERSION-pg17')
    .option('--network <MODE>', 'build: network of the build, as for docker build')
    .option(
      '--to <HOSTS>',
      'load: only to these nodes: n2, ada@n2 or tcp://n2:2376, separated by commas',
      names,
    )
    .action(
      async (
        action: 'build' | 'push' | 'load',
        name: string | undefined,
        options: ImageOptions,
      ) => {
        finished(await lazy.image()[action](ports, name, options));
      },
    ),
  withChoices(describe('install'))
    .option('--wait <SECONDS>', 'how long to wait', seconds, 300)
    .action(async (options: InstallOptions) => {
      finished(await lazy.install().install(ports, options));
    }),
  describe('root-key')
    .addOption(
      new Option('--rotate', 'make a new one; the one from before is still good').conflicts(
        'finish',
      ),
    )
    .option('--finish', 'end the one from before')
    .option('--wait <SECONDS>', 'how long to wait', seconds, 1800)
    .action(async (options: RootKeyOptions) => {
      finished(await lazy.rootKey().run(ports, options));
    }),
  describe('upgrade')
    .argument('[CLUSTER]', 'upgrade the servers of this cluster')
    .option('--image <NAME>', 'the new image')
    .option('--wait <SECONDS>', 'how long to wait', seconds, 600)
    .action(async (cluster: string | undefined, options: UpgradeOptions) => {
      const done =
        cluster === undefined
          ? lazy.install().upgrade(ports, options)
          : lazy.upgradeServers().run(ports, cluster, options);
      finished(await done);
    }),
];

/** Adds the installation options. An omitted option keeps its current value. */
const withChoices = (install: Command): Command =>
  install
    .option('--image <NAME>', 'the image; default: the one that pgswarm image build creates')
    .option('--page [PORT]', 'turn the web page on; default port 7780', port)
    .option('--no-page', 'turn it off')
    .option('--git <REPOSITORY>', 'apply the cluster files in this Git repository')
    .option('--git-branch <BRANCH>', 'the branch; default main')
    .option('--git-path <PATH>', 'a folder or file in the repository')
    .option('--git-poll <DURATION>', 'how often to look for commits; default 30s')
    .option('--git-webhook [PORT]', 'listen for webhooks; default port 7703', port)
    .option('--no-git-webhook', 'do not listen')
    .option('--git-status <URL>', 'post the result of each commit to this address')
    .option('--no-git-status', 'do not post it')
    .option('--no-git', 'stop following a repository')
    .option('--watch <DIR>', 'apply the cluster files in this folder, on every manager')
    .option('--no-watch', 'stop watching a folder')
    .option('--allow-images <PATTERNS>', 'images that files from Git or the folder may name')
    .option('--allow-sources <PATTERNS>', 'volumes that they may restore from')
    .option('--allow-secrets <PATTERNS>', 'Docker secrets that they may name; default: none')
    .option('--move-swarm-lead', 'move the lead of the Swarm away from nodes with a primary')
    .option('--no-move-swarm-lead', 'leave it where it is (default)')
    .option('--metrics-port <PORT>', 'port of the metrics, or off; default 7701', portOrOff)
    .addOption(
      new Option('--log-level <LEVEL>', 'how much to log; default info').choices([
        'error',
        'warn',
        'info',
        'debug',
      ]),
    )
    .option('--mtu <BYTES>', 'for networks that carry less than 1500 bytes', count);
