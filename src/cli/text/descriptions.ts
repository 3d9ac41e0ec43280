/** Command descriptions, used in the help, the command list and the reference. */

export interface Description {
  readonly does: string;
  /** A few words for the list of commands. */
  readonly summary: string;
  readonly examples: readonly string[];
}

export const COMMANDS = {
  doctor: {
    does: 'Checks the Swarm and says what is missing or wrong, and what to do: managers, nodes, subnets, ports, operators. Disk and log settings are checked only on the node that you ask. Changes nothing. Exit code 1 if there is a problem.',
    summary: 'check the Swarm',
    examples: ['pgswarm doctor', 'DOCKER_HOST=ssh://n2 pgswarm doctor', 'pgswarm doctor -o json'],
  },
  validate: {
    does: 'Checks files and lists all errors. Works without Docker; if Docker can be reached, it also checks for conflicts with existing clusters.',
    summary: 'check a cluster file',
    examples: [
      'pgswarm validate -f examples/pair.yaml',
      'pgswarm validate -f a.yaml -f b.yaml -o json',
    ],
  },
  plan: {
    does: 'Shows what applying a file would change: the fields, and every step in the Swarm with its rule and the time without writes. Changes nothing.',
    summary: 'show what applying a file would change',
    examples: ['pgswarm plan -f examples/pair.yaml', 'pgswarm plan -f orders.yaml -o json'],
  },
  apply: {
    does: 'Checks a file and applies it to its cluster, which is created if it does not exist. The operator does the rest; with --wait, the command shows the progress until the cluster is ready.',
    summary: 'create a cluster or change it',
    examples: [
      'pgswarm apply -f examples/pair.yaml --wait',
      'pgswarm apply -f orders.yaml --dry-run',
      'pgswarm apply -f orders.yaml --watch',
    ],
  },
  status: {
    does: 'Shows the servers with their roles and lag, all problems with their reasons, and the last change of the primary. Without a name it lists all clusters.',
    summary: 'show the state of a cluster',
    examples: [
      'pgswarm status',
      'pgswarm status orders --watch',
      'pgswarm status orders -o json',
      'pgswarm status orders --replication',
    ],
  },
  why: {
    does: 'Shows for every server whether it could become primary now, and if not, why; and what the operator is doing or waiting for.',
    summary: 'explain the state of a cluster',
    examples: ['pgswarm why orders', 'pgswarm why orders -o yaml'],
  },
  simulate: {
    does: 'Predicts what would happen if nodes or servers failed now: which server would become primary, what could be lost, how long writes would be interrupted, and which other clusters would be affected. Uses the operator’s own rules. Changes nothing.',
    summary: 'predict the effect of a failure',
    examples: [
      'pgswarm simulate orders --lose n1',
      'pgswarm simulate orders --lose n1,n2',
      'pgswarm simulate orders --lose server:pg1 -o json',
    ],
  },
  connect: {
    does: 'Prints a URI for applications. It contains all servers, so that clients find the primary, also after a failover (target_session_attrs).',
    summary: 'print the URI for applications',
    examples: ['pgswarm connect orders', 'psql "$(pgswarm connect orders --with-password)"'],
  },
  events: {
    does: 'Shows what was decided about a cluster, and by which rule or person, newest last.',
    summary: 'show what happened',
    examples: [
      'pgswarm events orders',
      'pgswarm events orders --since 2h --long',
      'pgswarm events orders --since 2h --watch -o json',
    ],
  },
  page: {
    does: 'Prints a link to the web page, which shows all clusters live. Anyone who has the link can see the page. pgswarm install --page turns it on.',
    summary: 'print the link to the web page',
    examples: ['pgswarm page', 'xdg-open "$(pgswarm page)"'],
  },
  logs: {
    does: 'Shows the logs of PostgreSQL and pgswarm on the servers.',
    summary: 'show the logs of the servers',
    examples: ['pgswarm logs orders', 'pgswarm logs orders pg1 -f --tail 10'],
  },
  report: {
    does: 'Creates a support bundle: one file with the status, the cluster file, events, what the operator has seen and decided, Docker’s view, and the ends of the logs. Passwords and keys are removed; logs can still contain data from queries.',
    summary: 'create a support bundle',
    examples: ['pgswarm report orders', 'pgswarm report orders -o /tmp/orders.tar.gz'],
  },
  archive: {
    does: 'Pauses archiving, for example for maintenance of the archive volume, or resumes it. WAL is kept on the data volume meanwhile. The pause ends automatically.',
    summary: 'pause or resume archiving',
    examples: [
      'pgswarm archive pause orders',
      'pgswarm archive pause orders --server pg2 --for 2h',
      'pgswarm archive resume orders',
    ],
  },
  backup: {
    does: 'Takes a backup, on a standby if possible, and verifies it. The other servers copy it. Ctrl-C stops waiting, not the backup.',
    summary: 'take a backup',
    examples: [
      'pgswarm backup orders',
      'pgswarm backup orders --incremental',
      'pgswarm backup orders --method dump --server pg2',
      'pgswarm backup orders --method snapshot',
    ],
  },
  load: {
    does: 'Restores one database from a dump into the running primary. An existing database is refused, or with --replace kept until the new one is complete. Roles are not restored. Ctrl-C stops waiting, not the restore.',
    summary: 'restore a database from a dump',
    examples: [
      'pgswarm load orders 20261121T050000Z --database app',
      'pgswarm load orders 20261121T050000Z --replace --yes',
    ],
  },
  backups: {
    does: 'Lists the backups of a cluster, with their size, where they are stored, and when they were last verified. With --key-file it reads the off-site store instead, without a Swarm, and shows how far a restore would reach.',
    summary: 'list the backups',
    examples: [
      'pgswarm backups orders',
      'pgswarm backups orders -o json',
      'pgswarm backups orders -f orders.yaml --key-file off-site.conf',
    ],
  },
  drill: {
    does: 'Tests the backups: restores the newest one and all WAL into a copy, reads every table, runs the query in spec.backup.drill, and deletes the copy. Ctrl-C stops waiting, not the test.',
    summary: 'test the backups',
    examples: ['pgswarm drill orders', 'pgswarm drill orders --server pg2'],
  },
  restore: {
    does: 'Restores the whole cluster to a point in time. Writes stop, and you check the restored data before anyone else can use it. Then --accept keeps it, --undo returns to the data from before, and another point replaces it. With --preview a copy is restored instead, and the cluster is not touched.',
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
    does: 'Runs psql in the Swarm, as the owner of the database. Arguments after -- are passed to psql, and its exit code is returned.',
    summary: 'run psql',
    examples: [
      'pgswarm psql orders',
      "pgswarm psql orders --role ro -- -c 'SELECT now()'",
      'pgswarm psql orders --superuser',
    ],
  },
  delete: {
    does: 'Deletes a cluster: its services, network, secrets and records. The volumes with the data stay on their nodes, unless you add --volumes.',
    summary: 'delete a cluster',
    examples: ['pgswarm delete orders', 'pgswarm delete orders --volumes --yes'],
  },
  promote: {
    does: 'Makes another server the primary now: by a switchover, or by a failover if the primary is gone. If that is not safe, it is refused with the reason, and nothing changes. Afterwards the command says what to write into the cluster file.',
    summary: 'make another server the primary',
    examples: [
      'pgswarm promote orders pg2',
      'pgswarm promote orders pg2 --accept-data-loss',
      'pgswarm promote orders pg2 --primary-is-dead --yes',
    ],
  },
  pause: {
    does: 'Stops all automatic changes to a cluster, for example during maintenance. PostgreSQL goes on, but a failed primary is not replaced.',
    summary: 'stop all automatic changes',
    examples: ['pgswarm pause orders'],
  },
  resume: {
    does: 'Ends a pause.',
    summary: 'end a pause',
    examples: ['pgswarm resume orders'],
  },
  password: {
    does: 'Changes the password of a role that pgswarm has given one. Both passwords work until you finish the change, so that no client is locked out.',
    summary: 'change a password',
    examples: [
      'pgswarm password orders app --rotate',
      'pgswarm password orders app --finish',
      'pgswarm password orders app',
    ],
  },
  fence: {
    does: 'Stops PostgreSQL on one server and keeps it stopped, also after a restart of the node, until you unfence it. The data stays. If you fence the primary, all writes stop, and no other server takes over.',
    summary: 'keep a server stopped',
    examples: ['pgswarm fence orders pg2', 'pgswarm fence orders pg1 --yes'],
  },
  unfence: {
    does: 'Starts PostgreSQL on a fenced server again.',
    summary: 'start a fenced server again',
    examples: ['pgswarm unfence orders pg2'],
  },
  restart: {
    does: 'Restarts PostgreSQL on all servers, or on one: one standby after the other, then the primary. Writes are interrupted while the primary restarts.',
    summary: 'restart PostgreSQL',
    examples: ['pgswarm restart orders', 'pgswarm restart orders pg2'],
  },
  reclone: {
    does: 'Clones a standby again from the primary, into its empty volume, or with --replace-data in place of its present data. That data is kept until the new copy streams, so the volume needs space for both.',
    summary: 'clone a standby again',
    examples: ['pgswarm reclone orders pg2', 'pgswarm reclone orders pg2 --replace-data'],
  },
  image: {
    does: 'Builds the image for operators and servers, and distributes it. build: creates it from this installation of pgswarm. push: sends it to the registry in its name. load: copies it to every node that does not have it, without a registry.',
    summary: 'build and distribute the image',
    examples: [
      'pgswarm image build',
      'pgswarm image load',
      'pgswarm image load --to ada@n2,ada@n3',
      'pgswarm image build --postgres 16 --tag registry.example.com/pgswarm:0.3.0-pg16',
      'pgswarm image push registry.example.com/pgswarm:0.3.0-pg16',
      'pgswarm image build --from postgis/postgis:17-3.5',
    ],
  },
  install: {
    does: 'Starts the operator on every manager of the Swarm, and waits until all run. If pgswarm is installed already, only the options that you name are changed.',
    summary: 'install the operator, or change its options',
    examples: [
      'pgswarm install --page',
      'pgswarm install --image registry.example.com/pgswarm:0.3.0',
      'pgswarm install --git https://git.example.com/team/fleet.git --git-path clusters',
      'pgswarm install --no-page --metrics-port off',
    ],
  },
  'root-key': {
    does: 'Changes the root key, from which all keys and passwords are derived. Both are good until you finish the change, so that no client is locked out. Every server is restarted twice, the primary last.',
    summary: 'change the root key',
    examples: ['pgswarm root-key --rotate', 'pgswarm root-key --finish', 'pgswarm root-key'],
  },
  upgrade: {
    does: 'Upgrades the operators, one after the other, to the version of this program, or to --image. PostgreSQL is not restarted. If a new operator does not start, Swarm returns to the old version. With the name of a cluster, its servers get the operators’ image, the primary last.',
    summary: 'upgrade the operators or the servers',
    examples: [
      'pgswarm upgrade',
      'pgswarm upgrade --image registry.example.com/pgswarm:0.3.0',
      'pgswarm upgrade orders',
    ],
  },
  completion: {
    does: 'Prints a script that completes commands, options and names in your shell. To try it: source <(pgswarm completion bash).',
    summary: 'print a completion script for your shell',
    examples: [
      'pgswarm completion bash > /etc/bash_completion.d/pgswarm',
      'pgswarm completion zsh > "${fpath[1]}/_pgswarm"',
      'pgswarm completion fish > ~/.config/fish/completions/pgswarm.fish',
    ],
  },
  version: {
    does: 'Prints the version of this program.',
    summary: 'print the version',
    examples: ['pgswarm version'],
  },
} satisfies Readonly<Record<string, Description>>;
