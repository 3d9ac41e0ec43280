/** Compares program and API versions, such as `1.41` or `20.10.24+dfsg1`. */

const START = /^v?(\d+)\.(\d+)/;

/**
 * Whether `one` is later than `other` by major and minor version; null if either cannot be parsed.
 */
export function isNewerVersion(one: string, other: string): boolean | null {
  const [, major, minor] = START.exec(one) ?? [];
  const [, otherMajor, otherMinor] = START.exec(other) ?? [];
  if (major === undefined || otherMajor === undefined) return null;
  return major === otherMajor
    ? Number(minor) > Number(otherMinor)
    : Number(major) > Number(otherMajor);
}
