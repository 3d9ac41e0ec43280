/** IPv4 subnets in CIDR notation, as used by overlay networks. */
import { IPv4 } from 'ipaddr.js';

export interface Subnet {
  /** First address as an unsigned 32-bit number. */
  readonly first: number;
  readonly prefix: number;
}

export type ParsedSubnet =
  | { readonly kind: 'subnet'; readonly subnet: Subnet }
  | { readonly kind: 'problem'; readonly message: string; readonly hint: string };

const HINT = 'use CIDR notation, such as 10.0.200.0/24';
const FORM = /^\d{1,3}(\.\d{1,3}){3}\/\d{1,2}$/;

export function parseSubnet(text: string): ParsedSubnet {
  const shown = JSON.stringify(text.length > 40 ? `${text.slice(0, 40)}…` : text);
  const problem = (message: string, hint = HINT): ParsedSubnet => ({
    kind: 'problem',
    message,
    hint,
  });
  if (!FORM.test(text)) return problem(`invalid IPv4 subnet ${shown}`);
  const [dotted = '', length] = text.split('/');
  const prefix = Number(length);
  // This also rejects leading zeros, which Docker does not accept.
  if (!IPv4.isValidFourPartDecimal(dotted)) {
    return problem(`invalid IPv4 subnet ${shown}: each octet must be a number from 0 to 255`);
  }
  if (prefix > 32) {
    return problem(`invalid IPv4 subnet ${shown}: the prefix length must be at most 32`);
  }
  const address = addressToNumber(dotted);
  const size = 2 ** (32 - prefix);
  const first = address - (address % size);
  if (first !== address) {
    const meant = formatSubnet({ first, prefix });
    return problem(`invalid IPv4 subnet ${shown}: the address has host bits set`, `use ${meant}`);
  }
  return { kind: 'subnet', subnet: { first, prefix } };
}

/** Converts an IPv4 address in dotted decimal notation to an unsigned 32-bit number. */
export const addressToNumber = (address: string): number =>
  address.split('.').reduce((sum, octet) => sum * 256 + Number(octet), 0);

export function formatSubnet({ first, prefix }: Subnet): string {
  const octets = [24, 16, 8, 0].map((shift) => Math.floor(first / 2 ** shift) % 256);
  return `${octets.join('.')}/${prefix}`;
}

/** The number of addresses in a subnet, including the network and broadcast addresses. */
export const subnetSize = ({ prefix }: Subnet): number => 2 ** (32 - prefix);

/** Whether two subnets have any address in common. */
export function subnetsOverlap(a: Subnet, b: Subnet): boolean {
  return a.first < b.first + subnetSize(b) && b.first < a.first + subnetSize(a);
}

/** Like `subnetsOverlap`, but takes CIDR strings. Returns false unless both are valid IPv4 subnets. */
export function cidrsOverlap(one: string, other: string): boolean {
  const [a, b] = [parseSubnet(one), parseSubnet(other)];
  return a.kind === 'subnet' && b.kind === 'subnet' && subnetsOverlap(a.subnet, b.subnet);
}

/** Whether a subnet contains an IPv4 address. Returns false if either is malformed. */
export function subnetContainsAddress(subnet: string, address: string): boolean {
  const [outer, inner] = [parseSubnet(subnet), parseSubnet(`${address}/32`)];
  if (outer.kind !== 'subnet' || inner.kind !== 'subnet') return false;
  return containsSubnet(outer.subnet, inner.subnet);
}

export const containsSubnet = (outer: Subnet, inner: Subnet): boolean =>
  outer.first <= inner.first && inner.first + subnetSize(inner) <= outer.first + subnetSize(outer);
