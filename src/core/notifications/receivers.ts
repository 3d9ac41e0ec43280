/** Parses the secret that lists the receivers. Its URLs are credentials, so no message repeats them. */

const RECEIVER_KINDS = ['json', 'slack', 'discord', 'ntfy', 'heartbeat'] as const;
const MAX_RECEIVERS = 10;

export interface Receiver {
  readonly kind: (typeof RECEIVER_KINDS)[number];
  readonly url: string;
  /** Identifies the receiver to users, such as `slack at hooks.slack.com (line 1)`. */
  readonly name: string;
}

/** Returns the receivers, or a description of the first mistake. */
export function parseReceivers(text: string): readonly Receiver[] | string {
  const receivers: Receiver[] = [];
  for (const [index, line] of text.split('\n').entries()) {
    const [word = '', url = '', ...rest] = line.trim().split(/\s+/);
    if (word === '' || word.startsWith('#')) continue;
    const where = `line ${index + 1}`;
    const kind = RECEIVER_KINDS.find((each) => each === word.toLowerCase());
    if (kind === undefined) return `${where} must begin with one of: ${RECEIVER_KINDS.join(', ')}`;
    const hasExtra = rest[0]?.startsWith('#') === false;
    if (hasExtra || !/^https?:\/\//i.test(url) || !URL.canParse(url)) {
      return `${where} must have one HTTP or HTTPS URL after "${kind}"`;
    }
    receivers.push({ kind, url, name: `${kind} at ${new URL(url).host} (${where})` });
    if (receivers.length > MAX_RECEIVERS) return `there are more than ${MAX_RECEIVERS} receivers`;
  }
  return receivers.length === 0 ? 'there is no receiver' : receivers;
}
