/** Defines the commands that install and maintain the operators. */
import { Argument, type Command, Option } from 'commander';
import {
  parseCountOption,
  collectNameList,
  parsePortOption,
  parseOptionalPort,
  parseSecondsOption,
  collectOptionValues,
} from './arguments';
import { createCommandWithHelp, createClusterCommand } from './text/describe';
import { lazyCommands } from './lazy';
import { type ImageOptions } from './commands/image';
import { type UpgradeOptions } from './commands/install';
import { type RecoveryFileOptions } from './commands/recovery-file';
import { type RecoveryInstallOptions } from './recovery-file/install';
import { type ActionFactory, type Implementation } from './action';

const createImageCommand = (run: ActionFactory): Command =>
  createCommandWithHelp('image')
    .addArgument(new Argument('<ACTION>', 'build, push or load').choices(['build', 'push', 'load']))
    .argument(
      '[NAME]',
      'image to push or load; defaults to the image created by pgswarm image build',
    )
    .option(
      '--postgres <VERSION>',
      'build: major version of PostgreSQL; default 17',
      parseCountOption,
    )
    .option(
      '--upgrade-from <VERSION>',
      'build: earlier major version to include, for a major upgrade',
      parseCountOption,
    )
    .option('--from <IMAGE>', 'build: base image that provides PostgreSQL and extensions')
    .option(
      '--extensions <NAMES>',
      'build: comma-separated extensions to install, such as postgis,pgaudit',
      collectNameList,
    )
    .option('--cache', 'build: reuse the base image and packages of an earlier build')
    .option('--tag <NAME>', 'build: name of the new image; default pgswarm:VERSION-pg17')
    .option('--network <MODE>', 'build: network mode, as for docker build')
    .option(
      '--to <HOSTS>',
      'load: comma-separated target nodes, such as n2, ada@n2 or tcp://n2:2376',
      collectNameList,
    )
    .action(run(() => runImageAction));

export const createInstallationCommands = (run: ActionFactory): readonly Command[] => [
  createImageCommand(run),
  createInstallCommand(run),
  createRecoveryFileCommand(run),
  createCommandWithHelp('root-key')
    .addOption(
      new Option('--rotate', 'create a new root key; the previous key remains valid').conflicts(
        'finish',
      ),
    )
    .option('--finish', 'revoke the previous root key')
    .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 1800)
    .action(run(() => lazyCommands.rootKey().run)),
  addBuildOptions(createCommandWithHelp('upgrade'))
    .argument('[CLUSTER]', 'cluster whose servers to upgrade; omit to upgrade the operators')
    .option('--image <NAME>', 'image to upgrade to')
    .option('--skip-version-check', 'upgrade the operators although some versions are unknown')
    .option(
      '--accept-collation-change',
      "continue CLUSTER's update, although indexes will need a rebuild",
    )
    .option('--yes', 'do not ask for confirmation')
    .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 600)
    .action(run(() => upgrade)),
  createMajorUpgradeCommand(run),
];

const createMajorUpgradeCommand = (run: ActionFactory): Command =>
  createClusterCommand('major-upgrade')
    .addOption(new Option('--rehearse', 'only repeat the rehearsal').conflicts(['accept', 'undo']))
    .addOption(new Option('--accept', "delete the old version's data").conflicts('undo'))
    .option('--undo', 'return to the old version, and discard all writes since the upgrade')
    .addOption(
      new Option(
        '--recomputed',
        'confirm that the outdated columns have been recomputed',
      ).conflicts(['rehearse', 'accept', 'undo']),
    )
    .option('--primary-is-dead', 'with --undo: confirm that an unreachable primary is down')
    .option('--yes', 'do not ask for confirmation')
    .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 86_400)
    .action(run(() => lazyCommands.majorUpgrade().run));

const createInstallCommand = (run: ActionFactory): Command =>
  addKeyAccessOptions(
    addInstallOptions(addBuildOptions(createCommandWithHelp('install'))).option(
      '--recovery-file <FILE>',
      'restore the keys, cluster identities and options in this recovery file',
    ),
  )
    .option('--wait <SECONDS>', 'how long to wait', parseSecondsOption, 300)
    .action(run(() => install));

const createRecoveryFileCommand = (run: ActionFactory): Command =>
  addKeyAccessOptions(createCommandWithHelp('recovery-file'))
    .addArgument(
      new Argument('<ACTION>', 'export, show or extract').choices(['export', 'show', 'extract']),
    )
    .argument('<FILE>', 'the recovery file')
    .option(
      '--include-secret <NAME=FILE>',
      'export: include your copy of a Docker secret; can be repeated',
      collectOptionValues,
    )
    .option('--to <DIR>', 'extract: directory for the cluster files; default: the current one')
    .option('--from-off-site', 'extract: write cluster files that restore the off-site copies')
    .option(
      '--site-is-lost',
      'extract: like --from-off-site, but also resume uploads, subscriptions and jobs',
    )
    .action(run(() => runRecoveryFileAction));

const runImageAction: Implementation = (
  ports,
  action: 'build' | 'push' | 'load',
  name: string | undefined,
  options: ImageOptions,
) => lazyCommands.image().IMAGE_SUBCOMMANDS[action](ports, name, options);

const upgrade: Implementation = (ports, cluster: string | undefined, options: UpgradeOptions) =>
  cluster === undefined
    ? lazyCommands.install().runUpgrade(ports, options)
    : lazyCommands.upgradeServers().run(ports, cluster, options);

const install: Implementation = (ports, options: RecoveryInstallOptions) =>
  (options.recoveryFile ?? options.passphraseFile) === undefined
    ? lazyCommands.install().runInstall(ports, options)
    : lazyCommands.recoveryInstall().run(ports, options);

const runRecoveryFileAction: Implementation = (
  ports,
  action: 'export' | 'show' | 'extract',
  file: string,
  options: RecoveryFileOptions,
) => lazyCommands.recoveryFile().RECOVERY_FILE_SUBCOMMANDS[action](ports, file, options);

const addBuildOptions = (command: Command): Command =>
  command
    .option(
      '--build',
      "build the operators' image if it is missing, and copy it to the other nodes",
    )
    .option('--to <HOSTS>', 'with --build: the other nodes, as for image load', collectNameList);

const addKeyAccessOptions = (command: Command): Command =>
  command
    .option('--passphrase-file <FILE>', 'read the passphrase from this file instead of prompting')
    .option(
      '--allow-insecure-connection',
      'transfer the root key even if the Docker connection is not encrypted',
    );

/**
 * Adds the installation options to a command. If the user omits an option, the existing
 * installation keeps its current setting.
 */
const addInstallOptions = (command: Command): Command =>
  command
    .option(
      '--image <NAME>',
      'operator image; defaults to the image created by pgswarm image build',
    )
    .option(
      '--page [PORT]',
      'enable the web UI; with PORT, also publish it on every manager, without TLS',
      parsePortOption,
    )
    .option('--no-page', 'disable the web UI')
    .option('--revoke-page-links', 'revoke all links and sessions of the web UI')
    .option('--notify <SECRET>', 'send notifications to the URLs in this Docker secret')
    .option('--no-notify', 'stop sending notifications')
    .option('--git <REPOSITORY>', 'apply the cluster files in this Git repository')
    .option('--git-branch <BRANCH>', 'branch to track; default main')
    .option('--git-path <PATH>', 'path to the cluster file or directory within the repository')
    .option('--git-poll <DURATION>', 'polling interval for new commits; default 30s')
    .option(
      '--git-token <SECRET>',
      'Docker secret with the access token; default pgswarm-git-token',
    )
    .option('--git-key <SECRET>', 'Docker secret with the SSH key; default pgswarm-git-key')
    .option(
      '--git-ca <SECRET>',
      'Docker secret with a private CA certificate; default pgswarm-git-ca',
    )
    .option('--git-webhook [PORT]', 'listen for webhooks; default port 7703', parsePortOption)
    .option('--no-git-webhook', 'disable the webhook listener')
    .option('--git-status <URL>', 'post the status of each commit to this URL')
    .option('--no-git-status', 'do not post commit statuses')
    .option('--no-git', 'stop tracking the Git repository')
    .option(
      '--watch <DIR>',
      'apply the cluster files in this directory, which must exist on every manager',
    )
    .option('--no-watch', 'stop watching the directory')
    .option(
      '--allow-images <PATTERNS>',
      "images allowed in cluster files from Git or the watched directory; default: those in the repository of the operator's image",
    )
    .option(
      '--allow-sources <PATTERNS>',
      'restore and off-site volumes, clusters from other sources (cluster:NAME), volume drivers (driver:NAME) and shared storage paths (path:DIR) allowed in cluster files from Git or the watched directory',
    )
    .option(
      '--allow-secrets <PATTERNS>',
      'Docker secrets allowed in cluster files from Git or the watched directory; default: none',
    )
    .option(
      '--allow-networks <PATTERNS>',
      'networks that endpoints may join in cluster files from Git or the watched directory; default: none',
    )
    .option(
      '--allow-superuser <PATTERNS>',
      'clusters whose files from Git or the watched directory may give clients superuser access; default: none',
    )
    .option(
      '--move-swarm-lead',
      'move Swarm leadership away from nodes that run a primary or its only standby',
    )
    .option('--no-move-swarm-lead', 'do not move Swarm leadership (default)')
    .option(
      '--metrics-port <PORT>',
      'metrics port, or "off" to disable metrics; default 7701',
      parseOptionalPort,
    )
    .addOption(
      new Option('--log-level <LEVEL>', 'log level; default info').choices([
        'error',
        'warn',
        'info',
        'debug',
      ]),
    )
    .option(
      '--mtu <BYTES>',
      'MTU of the network between the nodes, if less than 1500; detected when run on a node',
      parseCountOption,
    );
