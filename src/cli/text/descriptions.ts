/** Command descriptions, used in the help, the command list and the reference. */

export interface CommandDescription {
  readonly description: string;
  /** A short summary shown in the command list. */
  readonly summary: string;
  readonly examples: readonly string[];
}

export const COMMAND_DESCRIPTIONS = {
  doctor: {
    description:
      "Checks the Swarm's managers, nodes, subnets, ports and operators, and suggests a fix for each problem. Disk space and log settings are checked only on the node that the CLI is connected to. Makes no changes. Exits with code 1 if it finds an error.",
    summary: 'check the Swarm',
    examples: ['pgswarm doctor', 'DOCKER_HOST=ssh://n2 pgswarm doctor', 'pgswarm doctor -o json'],
  },
  init: {
    description:
      'Inspects the Swarm and prints a cluster file with servers on up to three nodes, memory settings, and the defaults for the endpoint and the backups. Makes no changes.',
    summary: 'generate a cluster file for this Swarm',
    examples: [
      'pgswarm init orders > orders.yaml',
      'pgswarm init orders --publish > orders.yaml',
      "pgswarm init orders --require-tls --off-site 's3://backups?region=eu-central-1'",
    ],
  },
  validate: {
    description:
      'Validates cluster files and lists all errors. Docker is not required, but if it is reachable, the command also checks for conflicts with existing clusters.',
    summary: 'check a cluster file',
    examples: [
      'pgswarm validate -f examples/pair.yaml',
      'pgswarm validate -f a.yaml -f b.yaml -o json',
    ],
  },
  plan: {
    description:
      'Shows what applying a cluster file would do: the changed fields, the steps that the operator would take, and the expected write downtime. Makes no changes.',
    summary: 'show what applying a file would change',
    examples: ['pgswarm plan -f examples/pair.yaml', 'pgswarm plan -f orders.yaml -o json'],
  },
  apply: {
    description:
      'Validates a cluster file and applies it, creating the cluster if it does not exist. The operator makes the changes in the background. With --wait, the command shows progress until the cluster is ready. For a new, empty cluster, it also waits until a failover is possible and the first backup is on two nodes. If --wait fails, the file remains applied, so a switchover that was refused starts once it is possible.',
    summary: 'create or update a cluster',
    examples: [
      'pgswarm apply -f examples/pair.yaml --wait',
      'pgswarm apply -f orders.yaml --dry-run',
      'pgswarm apply -f orders.yaml --watch',
    ],
  },
  status: {
    description:
      'Shows the role and lag of each server, any problems, and the last switchover or failover. Without a cluster name, lists all clusters.',
    summary: 'show the state of a cluster',
    examples: [
      'pgswarm status',
      'pgswarm status orders --watch',
      'pgswarm status orders -o json',
      'pgswarm status orders --replication',
    ],
  },
  why: {
    description:
      'Explains whether each server is eligible for promotion, and what the operator is doing or waiting for.',
    summary: 'explain the state of a cluster',
    examples: ['pgswarm why orders', 'pgswarm why orders -o yaml'],
  },
  simulate: {
    description:
      'Predicts what would happen if nodes or servers failed now: which server would become primary, how much data could be lost, how long writes would be interrupted, and which other clusters would be affected. Uses the same rules as the operator. Makes no changes.',
    summary: 'predict the effect of a failure',
    examples: [
      'pgswarm simulate orders --lose n1',
      'pgswarm simulate orders --lose n1,n2',
      'pgswarm simulate orders --lose server:pg1 -o json',
    ],
  },
  connect: {
    description:
      'Prints a connection URI for applications. If the cluster has an endpoint, the URI contains one endpoint address, which routes connections to the current primary. Otherwise, or with --direct, the URI lists the servers and sets target_session_attrs, so that clients find the primary even after a failover. Outside the Swarm, the URI needs a published port. Without one, use pgswarm psql.',
    summary: 'print the connection URI',
    examples: ['pgswarm connect orders', 'psql "$(pgswarm connect orders --with-password)"'],
  },
  events: {
    description:
      'Shows the history of operator decisions and user requests for a cluster, oldest first.',
    summary: 'show the event history',
    examples: [
      'pgswarm events orders',
      'pgswarm events orders --since 2h --long',
      'pgswarm events orders --since 2h --watch -o json',
    ],
  },
  page: {
    description:
      'Prints a link to the web UI, which shows the live status of all clusters. The link leads through a tunnel to the operator, which stays open until you press Ctrl-C. If the port of the page is published, the command prints a link to that port and exits. Enable the page with pgswarm install --page.',
    summary: 'open a tunnel to the web UI, and print its link',
    examples: ['pgswarm page', 'pgswarm page --tunnel'],
  },
  'test-notification': {
    description:
      'Sends a test message from the operator leader to every webhook, and exits with 1 if one does not accept it. Enable notifications with pgswarm install --notify.',
    summary: 'send a test notification',
    examples: ['pgswarm test-notification'],
  },
  top: {
    description:
      "Shows a server's connections and transaction rate, its oldest transactions, and the sessions that block others. The output includes query text, which can contain secrets.",
    summary: 'show transactions and lock waits',
    examples: ['pgswarm top orders', 'pgswarm top orders pg2 --watch'],
  },
  logs: {
    description:
      'Shows the PostgreSQL and pgswarm logs from the servers. If no server is specified, the logs from the endpoints are included.',
    summary: 'show server logs',
    examples: ['pgswarm logs orders', 'pgswarm logs orders pg1 -f --tail 10'],
  },
  report: {
    description:
      "Creates a support bundle with the status, the cluster file, events, the operator's observations and decisions, Docker diagnostics and recent logs. Passwords and keys are redacted. Statements and error details are hidden by default, because they can contain application data.",
    summary: 'create a support bundle',
    examples: ['pgswarm report orders', 'pgswarm report orders -o /tmp/orders.tar.gz'],
  },
  archive: {
    description:
      'Pauses or resumes WAL archiving, for example during maintenance on the archive volume. While archiving is paused, WAL accumulates on the data volume. The pause expires automatically. A stricter retention policy deletes nothing for 24 hours; expire ends this delay, for example to free disk space.',
    summary: 'pause or resume archiving, or expire backups now',
    examples: [
      'pgswarm archive pause orders',
      'pgswarm archive pause orders --server pg2 --for 2h',
      'pgswarm archive resume orders',
      'pgswarm archive expire orders',
    ],
  },
  backup: {
    description:
      'Takes a backup and verifies it. By default, dumps run on the primary, and other backups on a standby if possible. The backup is then copied to the other servers. If you press Ctrl-C, the backup continues in the background.',
    summary: 'take a backup',
    examples: [
      'pgswarm backup orders',
      'pgswarm backup orders --incremental',
      'pgswarm backup orders --method dump',
      'pgswarm backup orders --method snapshot',
    ],
  },
  cutover: {
    description:
      "Completes an import with follow: true. Compares all rows, disallows connections to the source's imported databases, applies the last changes, copies the sequences, and opens the cluster to clients. After a failure, the source accepts connections again. If you press Ctrl-C, the cutover continues in the background.",
    summary: 'switch from an imported server to the cluster',
    examples: ['pgswarm cutover orders', 'pgswarm cutover orders --cancel'],
  },
  load: {
    description:
      'Restores one database from a dump into the running primary. Overwriting an existing database requires --replace, which keeps the old database for a day, so that --undo can return to it. From a backup, roles are not restored, and the load continues in the background if you press Ctrl-C. A file must be a complete dump from pg_dump or pg_dumpall, in any format, and may be compressed. To run other SQL, use pgswarm psql.',
    summary: 'restore a database from a dump',
    examples: [
      'pgswarm load orders 20261121T050000Z --database app',
      'pgswarm load orders 20261121T050000Z --replace --yes',
      'pgswarm load shop shop.sql.gz --no-owner',
    ],
  },
  backups: {
    description:
      "Lists a cluster's backups, including their size, location and last verification time. With --key-file, lists the backups in the off-site store instead and shows the latest recoverable point. Listing off-site backups does not require a Swarm.",
    summary: 'list the backups',
    examples: [
      'pgswarm backups orders',
      'pgswarm backups orders -o json',
      'pgswarm backups orders -f orders.yaml --key-file off-site.conf',
    ],
  },
  drill: {
    description:
      'Runs a restore drill: restores the latest backup and all WAL into a temporary copy, reads every table, runs the query in spec.backup.drill, and deletes the copy. If you press Ctrl-C, the drill continues in the background.',
    summary: 'run a restore drill',
    examples: ['pgswarm drill orders', 'pgswarm drill orders --server pg2'],
  },
  restore: {
    description:
      'Performs point-in-time recovery of the whole cluster. Applications cannot connect while you inspect the restored data. You can then keep it with --accept, return to the previous data with --undo, or try a different recovery target. With --preview, restores a temporary copy and leaves the cluster unchanged.',
    summary: 'restore a cluster to a point in time',
    examples: [
      'pgswarm restore orders --time 2026-11-21T17:14:59Z',
      'pgswarm restore orders --xid 731 --exclusive',
      'pgswarm restore orders --undo',
      'pgswarm restore orders --accept',
      'pgswarm restore orders --preview --name before-migration',
    ],
  },
  psql: {
    description:
      'Runs psql inside the Swarm as the database owner. Arguments after -- are passed to psql. The command returns the exit code from psql.',
    summary: 'run psql',
    examples: [
      'pgswarm psql orders',
      "pgswarm psql orders --role ro -- -c 'SELECT now()'",
      'pgswarm psql orders --superuser',
    ],
  },
  delete: {
    description:
      "Deletes a cluster's services, network, secrets and stored state. Volumes are kept unless you specify --volumes.",
    summary: 'delete a cluster',
    examples: ['pgswarm delete orders', 'pgswarm delete orders --volumes --yes'],
  },
  promote: {
    description:
      'Promotes a standby by switchover, or by failover if the primary is down. If the promotion is unsafe, the command explains why. It waits if the cause may be temporary, and otherwise makes no changes. On success, it shows how to update the cluster file.',
    summary: 'promote a standby to primary',
    examples: [
      'pgswarm promote orders pg2',
      'pgswarm promote orders pg2 --accept-data-loss',
      'pgswarm promote orders pg2 --primary-is-dead --yes',
    ],
  },
  pause: {
    description:
      'Suspends all automatic changes to a cluster, for example during maintenance. PostgreSQL keeps running, but automatic failover is disabled.',
    summary: 'stop all automatic changes',
    examples: ['pgswarm pause orders'],
  },
  resume: {
    description: 'Resumes automatic management of a paused cluster.',
    summary: 'resume a paused cluster',
    examples: ['pgswarm resume orders'],
  },
  password: {
    description:
      'Rotates a role password generated by pgswarm. The old and new passwords are both valid until you finish the rotation, so that no client is locked out.',
    summary: 'rotate a password',
    examples: [
      'pgswarm password orders app --rotate',
      'pgswarm password orders app --finish',
      'pgswarm password orders app',
    ],
  },
  dump: {
    description:
      'Runs pg_dump on the primary, and writes the dump to standard output or a file. With a recovery target, it dumps a temporary copy that is restored to that point, while the cluster keeps running.',
    summary: 'dump a database or table, as it is or as it was',
    examples: [
      'pgswarm dump orders --format custom -o orders.dump',
      'pgswarm dump orders --table coupons --time 2026-11-21T17:14:59Z --transaction',
    ],
  },
  fence: {
    description:
      'Stops PostgreSQL on one server, or with --all on the whole cluster, and keeps it stopped, even across node restarts, until you unfence it. The data is kept. Fencing the primary stops all writes and does not trigger a failover.',
    summary: 'stop a server and keep it stopped',
    examples: [
      'pgswarm fence orders pg2',
      'pgswarm fence orders pg1 --yes',
      'pgswarm fence orders --all --yes',
    ],
  },
  unfence: {
    description: 'Unfences a server so that PostgreSQL can start again.',
    summary: 'allow a fenced server to start',
    examples: ['pgswarm unfence orders pg2', 'pgswarm unfence orders --all'],
  },
  restart: {
    description:
      'Restarts PostgreSQL on one server or on all servers. Standbys restart one at a time, followed by the primary. Writes are interrupted while the primary restarts, or only during a switchover with --switchover.',
    summary: 'restart PostgreSQL',
    examples: ['pgswarm restart orders --switchover', 'pgswarm restart orders pg2'],
  },
  resolve: {
    description:
      "Resumes a cluster that was stopped because its state in Swarm or its primary's volume was rolled back. Without --keep, lists the data on each server and changes nothing.",
    summary: 'choose which data to keep after a rollback',
    examples: ['pgswarm resolve orders', 'pgswarm resolve orders --keep pg2 --accept-data-loss'],
  },
  reclone: {
    description:
      'Rebuilds a standby from the primary. Its data volume must be empty unless you specify --replace-data. The old data is kept until the standby is streaming again, so the volume needs space for both copies. If the storage in the cluster file has changed, moves the standby to the new location and keeps the old files.',
    summary: 'rebuild a standby from the primary',
    examples: ['pgswarm reclone orders pg2', 'pgswarm reclone orders pg2 --replace-data'],
  },
  image: {
    description:
      'Builds and distributes the image for operators and servers. "build" creates the image from this installation of pgswarm, "push" uploads it to a registry, and "load" copies it directly to every node that lacks it.',
    summary: 'build and distribute the image',
    examples: [
      'pgswarm image build',
      'pgswarm image load',
      'pgswarm image load --to ada@n2,ada@n3',
      'pgswarm image build --postgres 16 --tag registry.example.com/pgswarm:0.6.0-pg16',
      'pgswarm image push registry.example.com/pgswarm:0.6.0-pg16',
      'pgswarm image build --from postgis/postgis:18-3.6',
    ],
  },
  install: {
    description:
      'Runs the checks of doctor, installs the operator on every Swarm manager, and waits until all operators are running. If pgswarm is already installed, changes only the options that you specify.',
    summary: 'install the operator, or change its options',
    examples: [
      'pgswarm install --page',
      'pgswarm install --image registry.example.com/pgswarm:0.6.0',
      'pgswarm install --git https://git.example.com/team/fleet.git --git-path clusters',
      'pgswarm install --no-page --metrics-port off',
    ],
  },
  'recovery-file': {
    description:
      'Exports an encrypted file with the root key, cluster identities, cluster files and installation options. With this file, pgswarm install --recovery-file prepares a new Swarm in which passwords and CAs are unchanged. The show and extract actions do not need a Swarm.',
    summary: 'export or read a disaster recovery file',
    examples: [
      'pgswarm recovery-file export site.recovery',
      'pgswarm recovery-file show site.recovery',
      'pgswarm recovery-file extract site.recovery --to clusters',
    ],
  },
  'root-key': {
    description:
      'Rotates the root key, from which all keys and passwords are derived. The old and new root keys are both valid until you finish the rotation, so that no client is locked out. Every server is restarted twice, with the primary last.',
    summary: 'rotate the root key',
    examples: ['pgswarm root-key --rotate', 'pgswarm root-key --finish', 'pgswarm root-key'],
  },
  upgrade: {
    description:
      "Upgrades the operators one at a time, either to the version of this CLI or to the image specified with --image. PostgreSQL is not restarted. If a new operator fails to start, Swarm rolls back the update. If you specify a cluster, the command instead upgrades that cluster's servers to the operator image, with the primary last.",
    summary: 'upgrade the operators or the servers',
    examples: [
      'pgswarm upgrade',
      'pgswarm upgrade --image registry.example.com/pgswarm:0.6.0',
      'pgswarm upgrade orders',
    ],
  },
  'major-upgrade': {
    description:
      "Upgrades PostgreSQL to the major version in the cluster file, once the rehearsal has passed. Clients wait while pg_upgrade runs. The old version's data is kept until you use --accept, and --undo returns to it. If you press Ctrl-C, the operation continues in the background.",
    summary: 'upgrade PostgreSQL to a new major version',
    examples: [
      'pgswarm major-upgrade orders',
      'pgswarm major-upgrade orders --accept',
      'pgswarm major-upgrade orders --undo',
    ],
  },
  completion: {
    description:
      'Prints a script that completes commands, options and names in your shell. To try it: source <(pgswarm completion bash).',
    summary: 'print a completion script for your shell',
    examples: [
      'pgswarm completion bash > /etc/bash_completion.d/pgswarm',
      'pgswarm completion zsh > "${fpath[1]}/_pgswarm"',
      'pgswarm completion fish > ~/.config/fish/completions/pgswarm.fish',
    ],
  },
  version: {
    description: 'Prints the version of this program.',
    summary: 'print the version',
    examples: ['pgswarm version'],
  },
} satisfies Readonly<Record<string, CommandDescription>>;
