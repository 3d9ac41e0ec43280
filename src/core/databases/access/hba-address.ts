/**
 * Parses and normalizes the IP addresses in `pg_hba.conf`. PostgreSQL ignores host bits and reads
 * IPv4 octets with leading zeros as octal. In PgBouncer, a range with host bits or leading zeros
 * never matches. Abbreviated IPv4 addresses, IPv6 zone IDs and embedded IPv4 addresses are not
 * supported.
 */
import { fromByteArray, IPv4, IPv6, isValid, parse } from 'ipaddr.js';
import { addressToNumber, type Subnet } from '../../base/subnet';

export const isIpAddress = (text: string): boolean => parseAddress(text) !== null;

/**
 * Normalizes a range given either as `ADDRESS/PREFIX` or as an address and a netmask. Returns null
 * for any other input.
 */
export function normalizeAddressRange(range: string, netmask = ''): string | null {
  const [text = '', prefix, extra] = range.split('/');
  const address = parseAddress(text);
  if (address === null || extra !== undefined) return null;
  const mask = prefix === undefined ? parseAddress(netmask) : maskOf(prefix, address);
  if (mask?.kind() !== address.kind()) return null;
  const maskBytes = mask.toByteArray();
  const bytes = address.toByteArray().map((byte, index) => byte & (maskBytes[index] ?? 0));
  const size = prefix === undefined ? ` ${mask.toNormalizedString()}` : `/${Number(prefix)}`;
  return fromByteArray(bytes).toNormalizedString() + size;
}

/** ipaddr.js alone would also accept hexadecimal octets and the unsupported forms. */
const SUPPORTED_FORM = /^(\d+(\.\d+){3}|[\da-f]*:[\da-f:]*)$/i;

const parseAddress = (text: string): IPv4 | IPv6 | null =>
  SUPPORTED_FORM.test(text) && isValid(text) ? parse(text) : null;

function maskOf(prefix: string, address: IPv4 | IPv6): IPv4 | IPv6 | null {
  if (!/^\d+$/.test(prefix) || Number(prefix) > 8 * address.toByteArray().length) return null;
  return (address instanceof IPv4 ? IPv4 : IPv6).subnetMaskFromPrefixLength(Number(prefix));
}

/** Parses a normalized IPv4 range. Returns null for a host name or a netmask with gaps. */
export function parseRange(address: string | null): Subnet | null {
  if (address === null) return null;
  if (address === 'all') return { first: 0, prefix: 0 };
  const [network = '', size = '32'] = address.split(/[/ ]/);
  const prefix = size.includes('.')
    ? 32 - Math.log2(2 ** 32 - addressToNumber(size))
    : Number(size);
  return Number.isInteger(prefix) ? { first: addressToNumber(network), prefix } : null;
}
