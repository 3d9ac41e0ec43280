/** PostgreSQL parameter names are case-insensitive. */
import { expect } from 'chai';
import { checkBackupSchedules } from '../../../../src/core/backups/check-schedules';
import { buildEndpointSettings } from '../../../../src/core/swarm/endpoint/settings';
import { checkResources } from '../../../../src/core/reconcile/cluster-file/resource-checks';
import { validateDocument } from '../../../../src/adapters/files/documents';

describe('parameter names in mixed case', () => {
  const parameters = { Summarize_WAL: 'on', Shared_Buffers: '900MB', Max_Connections: 40 };
  const postgres = { version: 17, parameters } as const;

  it('enable incremental backups', () => {
    const schedules = [
      { name: 'weekly', schedule: '0 1 * * 0' },
      { name: 'daily', schedule: '0 2 * * *', incremental: true },
    ];
    expect(
      JSON.stringify(checkBackupSchedules({ postgres, backup: { schedules } })),
    ).not.to.include('summarize_wal');
  });

  it('are checked against the memory limit', () => {
    const [finding] = checkResources({ postgres, resources: { limits: { memory: '1GB' } } });
    expect(finding?.path).to.equal('spec.postgres.parameters.Shared_Buffers');
    expect(finding?.message).to.include('more than half');
  });

  it("limit the endpoint's connections", () => {
    const servers = [{ name: 'pg1', node: { hostname: 'n1' } }];
    const { spec, findings } = validateDocument(
      {
        apiVersion: 'pgswarm.dev/v1',
        kind: 'PostgresCluster',
        metadata: { name: 'orders' },
        spec: {
          primary: 'pg1',
          servers,
          postgres,
          network: { subnet: '10.77.0.0/24' },
          endpoint: { port: 6432 },
        },
      },
      [],
    );
    expect(spec, JSON.stringify(findings)).not.to.equal(null);
    expect(buildEndpointSettings(spec!, spec!.endpoint!).connectionsMax).to.equal(25);
  });
});
