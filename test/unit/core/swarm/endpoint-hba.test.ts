import { BlockList } from 'node:net';
import { expect } from 'chai';
import { translateHbaForPgBouncer } from '../../../../src/core/swarm/endpoint/hba';
import { normalizeAddressRange } from '../../../../src/core/databases/access/hba-address';
import fc from '../../../support/properties';

describe('hba lines translated for PgBouncer', () => {
  for (const [range, expected] of [
    ['192.0.2.7/24', '192.0.2.0/24'],
    ['192.0.2.255/27', '192.0.2.224/27'],
    ['192.0.2.7/032', '192.0.2.7/32'],
    ['192.0.2.7/0', '0.0.0.0/0'],
    ['192.0.2.010/32', '192.0.2.8/32'],
    ['192.0.2.7 255.255.0.255', '192.0.0.7 255.255.0.255'],
    ['2001:DB8:ffff::7/35', '2001:db8:e000:0:0:0:0:0/35'],
    ['2001:db8::7 ffff::', '2001:0:0:0:0:0:0:0 ffff:0:0:0:0:0:0:0'],
  ] as const) {
    it(`write ${range} as ${expected}`, () => {
      expect(translateHbaForPgBouncer(`host all all ${range} reject`)).to.deep.equal({
        rules: [`host all all ${expected} reject`],
        unsupported: null,
      });
    });
  }

  it('keep any IPv6 address within its range', () => {
    const address = fc.ipV6().filter((text) => !text.includes('.'));
    fc.assert(
      fc.property(address, fc.nat(128), (text, prefix) => {
        const range = new BlockList();
        range.addSubnet(normalizeAddressRange(`${text}/${prefix}`)!.split('/')[0]!, prefix, 'ipv6');
        return range.check(text, 'ipv6');
      }),
    );
  });

  it('omit connection types that an endpoint never sees', () => {
    for (const line of ['local all all peer', 'hostgssenc all all all gss']) {
      expect(translateHbaForPgBouncer(line)).to.deep.equal({ rules: [], unsupported: null });
    }
  });

  const NET = '192.0.2.0/24';
  const ADDRESSES = 'addresses other than IP ranges and "all"';
  const everywhere = ['host all "web" 0.0.0.0/0 reject', 'host all "web" ::/0 reject'];
  for (const [line, unsupported, rules] of [
    ['host samerole all all scram-sha-256', 'samerole', []],
    [`host all +staff ${NET} reject`, 'role membership (+)', [`host all all ${NET} reject`]],
    ['host all "/^a" all scram-sha-256', 'regular expressions', []],
    ['host all all .example.com scram-sha-256', ADDRESSES, []],
    ['host all web db reject', ADDRESSES, everywhere],
    ['host all web 192.0.2.08/32 reject', ADDRESSES, everywhere],
    ['host all web ::1 255.0.0.0 reject', ADDRESSES, everywhere],
    ['host all web all ldap ldapserver=x', 'the ldap authentication method', everywhere],
    [
      `hostssl all all ${NET} scram-sha-256 clientcert=verify-full`,
      'authentication options',
      [`hostssl all all ${NET} reject`],
    ],
  ] as const) {
    it(`report and fail closed on: ${line}`, () => {
      expect(translateHbaForPgBouncer(line)).to.deep.equal({ rules, unsupported });
    });
  }
});
