export interface Notification {
  /** The same for every delivery of this notification. */
  readonly id: string;
  readonly kind: 'problem' | 'recovery' | 'failover' | 'data-loss' | 'test';
  /** Null in a test, and for an outage of the operators. */
  readonly cluster: string | null;
  readonly at: string;
  readonly summary: string;
  readonly message: string;
  readonly runbook: string | null;
}

export interface Announced {
  /** The conditions that are False, by type. `isSent` is set once they have lasted long enough. */
  readonly problems: Readonly<Record<string, { readonly since: string; readonly isSent: boolean }>>;
  /** The IDs of the failover and the losses that the last status contained. */
  readonly events: readonly string[];
  /** The former primaries that have not returned yet, by the ID of their failover. */
  readonly replaced?: Readonly<Record<string, string>>;
  /** Set until the cluster has had a status. */
  readonly isUnseen?: true;
}

export const runbookOf = (name: string): string => `docs/runbooks/${name}.md`;
