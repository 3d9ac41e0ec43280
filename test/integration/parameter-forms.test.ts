/**
 * Compares pgswarm's parameter validation with PostgreSQL's, for every parameter and many values.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Client, DatabaseError, escapeIdentifier, escapeLiteral } from 'pg';
import { detectPostgresMajorVersion } from '../../src/adapters/postgres/new-data-directory';
import {
  checkParameterValues,
  type ParameterDefinitions,
} from '../../src/core/databases/parameter-definitions';
import { BareServer } from './support/bare-server';
import { findBinDirectory, runAs } from './support/instance-process';

const FILE = join(__dirname, '../../crds/postgresql-parameters.json');
const NUMBERS = [
  ...['0', '1', '-1', '+5', '16', '0x10', '1.5', '.5', '1e3', '99999999999', '', 'abc', '1,000'],
  ...[
    '64MB',
    '64 MB ',
    '64mb',
    '64kB',
    '8kb',
    '1TB',
    '3B',
    '5m',
    '5min',
    '5 s',
    '100us',
    '1h',
    '2d',
  ],
];
const VALUES: Readonly<Record<string, readonly string[]>> = {
  integer: NUMBERS,
  real: NUMBERS,
  bool: ['on', 'OFF', 'o', 'of', 't', 'fa', 'y', 'No', '1', '0', '2', 'maybe', '', 'truer'],
  enum: ['on', 'true', '0', 'debug', 'archive', 'nothing like it', ''],
};
/** PostgreSQL offers these values only if the build and the machine support them. */
const BUILD_DEPENDENT: readonly string[] = ['clone', 'io_uring', 'tsc'];
/** Matches errors about the value itself. Errors that depend on server state include a DETAIL. */
const REFUSED =
  /^invalid value for parameter|outside the valid range|requires a (Boolean|numeric) value/;

describe('parameter values', () => {
  const binDirectory = findBinDirectory();
  const forms = JSON.parse(readFileSync(FILE, 'utf8')) as ParameterDefinitions;
  let server: BareServer;
  let client: Client;

  before(async function () {
    if (binDirectory === null || runAs() === null) this.skip();
    server = await BareServer.create(binDirectory);
    await server.start();
    const { socketDirectory: host, port } = server.address;
    client = new Client({ host, port, user: 'postgres', database: 'postgres' });
    await client.connect();
  });

  after(async () => {
    await client.end();
    await server.quiet();
    server.remove();
  });

  /** Returns whether PostgreSQL accepts the value, or null if it fails for a different reason. */
  async function takes(name: string, value: string): Promise<boolean | null> {
    try {
      await client.query(`alter system set ${escapeIdentifier(name)} = ${escapeLiteral(value)}`);
      return true;
    } catch (error) {
      if (!(error instanceof DatabaseError)) throw error;
      return REFUSED.test(error.message) && error.detail === undefined ? false : null;
    }
  }

  it('are validated in the same way as by PostgreSQL', async () => {
    const version = await detectPostgresMajorVersion(binDirectory!);
    const differences: string[] = [];
    let count = 0;
    for (const [name, all] of Object.entries(forms)) {
      const form = all.find(({ versions }) => versions.includes(version));
      const own = (form?.values ?? []).flatMap((value) => [value, value.toUpperCase()]);
      for (const value of [...(VALUES[form?.type ?? ''] ?? []), ...own]) {
        if (BUILD_DEPENDENT.includes(value.toLowerCase())) continue;
        const isTaken = await takes(name, value);
        const isFine = checkParameterValues('', { [name]: value }, { version, forms }).length === 0;
        if (isTaken === null) continue;
        count += 1;
        if (isTaken !== isFine) {
          differences.push(
            `${name} = ${JSON.stringify(value)}: PostgreSQL ${isTaken ? 'accepts' : 'rejects'} the value`,
          );
        }
      }
    }
    expect(count).to.be.greaterThan(3000);
    expect(differences.join('\n')).to.equal('');
  });
});
