import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { readPasswordSecrets } from '../../../src/instance/postgres/password-secrets';

describe('password secrets', () => {
  let directory: string;
  beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'pgswarm-passwords-'))));
  afterEach(() => rmSync(directory, { recursive: true }));

  async function read(files: Readonly<Record<string, string | Buffer>>) {
    for (const [name, bytes] of Object.entries(files)) writeFileSync(join(directory, name), bytes);
    const secrets = [...Object.keys(files), 'unmounted'].map((key) => ({
      key,
      secret: key,
      file: key,
    }));
    const { passwords, problems } = await readPasswordSecrets(directory, secrets);
    return { passwords: Object.fromEntries(passwords), problems };
  }

  for (const text of [' pä ', ' pä \n', ' pä \n\n', '\ufeff pä \r\n\r\n', ' pa\u0308 ']) {
    it(`give the same password for ${JSON.stringify(text)}`, async () => {
      expect(await read({ shop: text })).to.deep.equal({
        passwords: { shop: ' pä ' },
        problems: [],
      });
    });
  }

  for (const [name, bytes] of Object.entries({
    'Latin-1': Buffer.from('pä', 'latin1'),
    'UTF-16': Buffer.from('\ufeffpw', 'utf16le'),
    'UTF-16 without a byte order mark': Buffer.from('pw', 'utf16le'),
  })) {
    it(`give no password for ${name}, but still give the others`, async () => {
      expect(await read({ shop: bytes, blog: 'pw' })).to.deep.equal({
        passwords: { blog: 'pw' },
        problems: ['the Docker secret shop is not valid UTF-8 text; save it as UTF-8'],
      });
    });
  }
});
