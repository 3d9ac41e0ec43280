import { expect } from 'chai';
import { parseDocument, validateDocument } from '../../../src/adapters/files/documents';

const HEAD = 'apiVersion: pgswarm.dev/v1\nkind: PostgresCluster\nmetadata: { name: orders }\n';
const SPEC = `spec:
  postgres: { version: 17, parameters: { shared_buffers: 1GB } }
  primary: pg1
  servers: [{ name: pg1, node: { hostname: n1 } }]
`;

const validate = (text: string) => validateDocument(parseDocument(text, 'orders.yaml').document);

describe('the spellings of stack files', () => {
  it('give the same spec as those of PostgreSQL', () => {
    const stack = validate(`x-limits: &limits { cpus: '0.50', memory: 4G }
${HEAD}${SPEC}  resources: { limits: *limits, reservations: { <<: *limits, memory: 512m } }
  stopGracePeriod: 1m30s
  backup: { retention: { maxAge: 4w } }
`);
    const plain =
      validate(`${HEAD}${SPEC}  resources: { limits: { cpus: 0.5, memory: 4GB }, reservations: { cpus: 0.5, memory: 512MB } }
  stopGracePeriod: 90s
  backup: { retention: { maxAge: 28d } }
`);
    expect(stack.spec?.resources?.limits).to.deep.equal({ cpus: 0.5, memoryBytes: 2 ** 32 });
    expect(stack.spec).to.deep.equal(plain.spec);
  });

  for (const cpus of ["'0.001'", "''", "'1,5'", "'500m'"]) {
    it(`do not include cpus: ${cpus}`, () => {
      const { spec, findings } = validate(
        `${HEAD}${SPEC}  resources: { limits: { cpus: ${cpus} } }\n`,
      );
      expect([spec, findings[0]?.path]).to.deep.equal([null, 'spec.resources.limits.cpus']);
    });
  }
});
