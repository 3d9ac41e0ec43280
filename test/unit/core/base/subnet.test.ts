import { expect } from 'chai';
import {
  subnetContainsAddress,
  containsSubnet,
  formatSubnet,
  subnetsOverlap,
  parseSubnet,
  subnetSize,
  type Subnet,
} from '../../../../src/core/base/subnet';
import fc from '../../../support/properties';

function subnet(text: string): Subnet {
  const parsed = parseSubnet(text);
  if (parsed.kind === 'problem') throw new Error(parsed.message);
  return parsed.subnet;
}

/** Small subnets in a small space, so that many overlap. */
const SUBNETS = fc
  .record({ prefix: fc.integer({ min: 26, max: 32 }), address: fc.nat({ max: 255 }) })
  .map(({ prefix, address }): Subnet => {
    const size = 2 ** (32 - prefix);
    return { first: 0x0a00_c800 + address - (address % size), prefix };
  });

/** Enumerates a subnet's addresses as a reference for the property tests. */
const addressesOf = ({ first, prefix }: Subnet): Set<number> =>
  new Set(Array.from({ length: 2 ** (32 - prefix) }, (_, index) => first + index));

describe('subnet', () => {
  for (const { name, text, message, hint } of [
    { name: 'no prefix', text: '10.0.0.0', message: 'invalid IPv4 subnet "10.0.0.0"' },
    { name: 'IPv6', text: 'fd00::/64', message: 'invalid IPv4 subnet "fd00::/64"' },
    { name: 'nothing', text: '', message: 'invalid IPv4 subnet ""' },
    {
      name: 'a number over 255',
      text: '10.0.256.0/24',
      message: 'invalid IPv4 subnet "10.0.256.0/24": each octet must be a number from 0 to 255',
    },
    {
      name: 'an octet with a leading zero',
      text: '10.0.010.0/24',
      message: 'invalid IPv4 subnet "10.0.010.0/24": each octet must be a number from 0 to 255',
    },
    {
      name: 'a prefix over 32',
      text: '10.0.0.0/33',
      message: 'invalid IPv4 subnet "10.0.0.0/33": the prefix length must be at most 32',
    },
    {
      name: 'an address with host bits set',
      text: '10.0.200.5/24',
      message: 'invalid IPv4 subnet "10.0.200.5/24": the address has host bits set',
      hint: 'use 10.0.200.0/24',
    },
    {
      name: 'a line break',
      text: '10.0.0.0/24\n',
      message: 'invalid IPv4 subnet "10.0.0.0/24\\n"',
    },
  ]) {
    it(`rejects ${name}`, () => {
      const parsed = parseSubnet(text);
      expect(parsed).to.deep.include({ kind: 'problem', message });
      if (hint !== undefined) expect(parsed).to.deep.include({ hint });
    });
  }

  it('parses boundary values', () => {
    expect(subnet('0.0.0.0/0')).to.deep.equal({ first: 0, prefix: 0 });
    expect(subnet('255.255.255.255/32')).to.deep.equal({ first: 2 ** 32 - 1, prefix: 32 });
    expect(subnetSize(subnet('0.0.0.0/0'))).to.equal(2 ** 32);
  });

  it('detects overlap with 0.0.0.0/0 but not between adjacent subnets', () => {
    expect(subnetsOverlap(subnet('0.0.0.0/0'), subnet('255.255.255.255/32'))).to.equal(true);
    expect(subnetsOverlap(subnet('10.0.200.0/24'), subnet('10.0.201.0/24'))).to.equal(false);
  });

  it('round-trips every subnet', () => {
    fc.assert(
      fc.property(
        fc.nat({ max: 2 ** 32 - 1 }),
        fc.integer({ min: 0, max: 32 }),
        (address, prefix) => {
          const size = 2 ** (32 - prefix);
          const one = { first: address - (address % size), prefix };
          expect(subnet(formatSubnet(one))).to.deep.equal(one);
        },
      ),
    );
  });

  it('agrees with address enumeration on overlap and containment', () => {
    fc.assert(
      fc.property(SUBNETS, SUBNETS, (a, b) => {
        const [ofA, ofB] = [addressesOf(a), addressesOf(b)];
        expect(subnetSize(a)).to.equal(ofA.size);
        expect(subnetsOverlap(a, b)).to.equal([...ofA].some((address) => ofB.has(address)));
        expect(containsSubnet(a, b)).to.equal([...ofB].every((address) => ofA.has(address)));
      }),
      { numRuns: 300 },
    );
  });

  it('checks whether it contains an address', () => {
    const found = ['10.0.200.7', '10.0.201.7', 'fe80::1', ''].map((each) =>
      subnetContainsAddress('10.0.200.0/24', each),
    );
    expect(found).to.deep.equal([true, false, false, false]);
  });
});
