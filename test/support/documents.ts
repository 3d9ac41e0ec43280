/** Builders for cluster files, so that each test specifies only the relevant fields. */
import { listFormerDefaults, withFormerDefaults } from '../../src/core/model/spec/former-defaults';
import { type PostgresCluster, type Server } from '../../src/core/model/spec/generated';

type SpecPart = PostgresCluster['spec'];

export const server = (name: string, hostname: string, port?: number): Server => ({
  name,
  node: { hostname },
  ...(port === undefined ? {} : { port }),
});

/** Builds a valid two-server cluster file with the given overrides in `spec`. */
export const document = (changes: Partial<SpecPart> = {}, name = 'orders'): PostgresCluster => ({
  apiVersion: 'pgswarm.dev/v1',
  kind: 'PostgresCluster',
  metadata: { name },
  spec: {
    postgres: { version: 17 },
    network: { subnet: '10.0.200.0/24' },
    primary: 'pg1',
    servers: [server('pg1', 'n1'), server('pg2', 'n2')],
    ...changes,
  },
});

/** Builds a valid two-server cluster file with the given overrides in `spec.postgres`. */
export const withPostgres = (changes: Partial<SpecPart['postgres']>): PostgresCluster =>
  document({ postgres: { version: 17, ...changes } });

/**
 * For tests that connect to the servers from outside the Swarm, and decide when backups are taken.
 * Unless the file says otherwise, the cluster publishes all ports without requiring TLS, and has no
 * endpoint, schedule or retention policy.
 */
export const withDirectAccess = (file: unknown): PostgresCluster =>
  withFormerDefaults(file as PostgresCluster, listFormerDefaults({}));
