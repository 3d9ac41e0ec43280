/**
 * Types for a document under validation. Fields have the correct types, but any of them may be
 * missing.
 */
import type { PostgresCluster } from './generated';

/** Makes all fields and array items optional, recursively. */
export type ClusterFileDraft<T> = T extends readonly (infer Item)[]
  ? readonly (ClusterFileDraft<Item> | undefined)[]
  : T extends object
    ? { readonly [Key in keyof T]?: ClusterFileDraft<T[Key]> | undefined }
    : T;

export type SpecDraft = ClusterFileDraft<PostgresCluster['spec']>;

/** Returns the standbys that `replication.synchronous` declares, or undefined if it declares none. */
export function readSynchronous<T extends object>(
  setting: T | boolean | undefined,
): T | { readonly number: 1; readonly durability?: never } | undefined {
  if (setting === false) return undefined;
  return setting === true ? { number: 1 } : setting;
}

export type ScheduleDraft = NonNullable<
  NonNullable<NonNullable<SpecDraft['backup']>['schedules']>[number]
>;
export type ServerDraft = NonNullable<NonNullable<SpecDraft['servers']>[number]>;
