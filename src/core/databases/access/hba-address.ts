/**
 * Parses and normalizes the IP addresses in `pg_hba.conf`. PostgreSQL ignores host bits and reads
 * IPv4 octets with leading zeros as octal. In PgBouncer, a range with host bits or leading zeros
 * never matches. Abbreviated IPv4 addresses, IPv6 zone IDs and embedded IPv4 addresses are not
 * supported.
 */
import { type Subnet } from '../../base/subnet';

export const isIpAddress = (text: string): boolean => groupsOf(text) !== null;

/**
 * Normalizes a range given either as `ADDRESS/PREFIX` or as an address and a netmask. Returns null
 * for any other input.
 */
export function normalizeAddressRange(range: string, netmask = ''): string | null {
  const [text = '', prefix, extra] = range.split('/');
  const address = groupsOf(text);
  if (address === null || extra !== undefined) return null;
  const mask = prefix === undefined ? groupsOf(netmask) : maskOf(prefix, address.length);
  if (mask?.length !== address.length) return null;
  const network = format(address.map((group, index) => group & (mask[index] ?? 0)));
  return prefix === undefined ? `${network} ${format(mask)}` : `${network}/${Number(prefix)}`;
}

const IPV4_GROUPS = 4;
const IPV6_GROUPS = 8;

const groupsOf = (text: string): readonly number[] | null =>
  text.includes(':') ? ipv6Groups(text) : ipv4Groups(text);

function ipv4Groups(text: string): readonly number[] | null {
  const parts = text.split('.');
  if (parts.length !== IPV4_GROUPS || !parts.every((part) => /^(0[0-7]*|[1-9]\d*)$/.test(part))) {
    return null;
  }
  const groups = parts.map((part) => parseInt(part, part.startsWith('0') ? 8 : 10));
  return groups.every((group) => group <= 255) ? groups : null;
}

function ipv6Groups(text: string): readonly number[] | null {
  const [head = [], tail, extra] = text
    .split('::')
    .map((half) => (half === '' ? [] : half.split(':')));
  const parts =
    tail === undefined
      ? head
      : [
          ...head,
          ...Array<string>(Math.max(1, IPV6_GROUPS - head.length - tail.length)).fill('0'),
          ...tail,
        ];
  const isValid =
    extra === undefined &&
    parts.length === IPV6_GROUPS &&
    parts.every((part) => /^[\da-f]{1,4}$/i.test(part));
  return isValid ? parts.map((part) => parseInt(part, 16)) : null;
}

function maskOf(prefix: string, length: number): readonly number[] | null {
  const width = length === IPV4_GROUPS ? 8 : 16;
  if (!/^\d+$/.test(prefix) || Number(prefix) > length * width) return null;
  return Array.from({ length }, (_, index) => {
    const bits = Math.min(width, Math.max(0, Number(prefix) - index * width));
    return 2 ** width - 2 ** (width - bits);
  });
}

const format = (groups: readonly number[]): string =>
  groups.length === IPV4_GROUPS
    ? groups.join('.')
    : groups.map((group) => group.toString(16)).join(':');

/** Parses a normalized IPv4 range. Returns null for a host name or a netmask with gaps. */
export function parseRange(address: string | null): Subnet | null {
  if (address === null) return null;
  if (address === 'all') return { first: 0, prefix: 0 };
  const [network = '', size = '32'] = address.split(/[/ ]/);
  const prefix = size.includes('.') ? 32 - Math.log2(2 ** 32 - toNumber(size)) : Number(size);
  return Number.isInteger(prefix) ? { first: toNumber(network), prefix } : null;
}

const toNumber = (address: string): number =>
  address.split('.').reduce((sum, octet) => sum * 256 + Number(octet), 0);
