/** Builds the request for each kind of receiver. Text from a cluster never becomes markup or a mention. */
import { type Notification } from './types';
import { type Receiver } from './receivers';

/** With these limits, a message stays below Discord's 2,000 characters and ntfy's 4,096 bytes. */
export const MAX_GROUP_SIZE = 3;
const MAX_MESSAGE_LENGTH = 350;
/** Discord's message flag `SUPPRESS_EMBEDS`. */
const SUPPRESS_EMBEDS = 4;

export interface HttpPayload {
  readonly method: 'GET' | 'POST';
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

const asJson = (value: unknown): HttpPayload => ({
  method: 'POST',
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(value),
});

function shorten(text: string): string {
  const line = text.replaceAll(/\p{Cc}+/gu, ' ');
  if (line.length <= MAX_MESSAGE_LENGTH) return line;
  return `${line.slice(0, MAX_MESSAGE_LENGTH).replace(/\p{Cs}$/u, '')}…`;
}

const formatNotification = ({ cluster, summary, message, runbook }: Notification): string =>
  [
    `${cluster ?? 'pgswarm'}: ${summary}`,
    shorten(message),
    ...(runbook === null ? [] : [`Runbook: ${runbook}`]),
  ].join('\n');

export function buildPayload(
  kind: Receiver['kind'],
  notifications: readonly Notification[],
): HttpPayload {
  const text = notifications.map(formatNotification).join('\n\n');
  switch (kind) {
    case 'heartbeat':
      return { method: 'GET', headers: {}, body: '' };
    case 'json':
      return asJson({ notifications });
    case 'slack': {
      const escaped = text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
      return asJson({ text: escaped, mrkdwn: false, unfurl_links: false, unfurl_media: false });
    }
    case 'discord': {
      const content = ['```', text.replaceAll('`', "'"), '```'].join('\n');
      return asJson({ content, allowed_mentions: { parse: [] }, flags: SUPPRESS_EMBEDS });
    }
    case 'ntfy': {
      const isCalm = notifications.every((each) => ['recovery', 'test'].includes(each.kind));
      const priority = isCalm ? 'default' : 'high';
      const headers = { 'content-type': 'text/plain; charset=utf-8', title: 'pgswarm', priority };
      return { method: 'POST', headers, body: text };
    }
  }
}
