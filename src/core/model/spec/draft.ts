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

export type EndpointDocument = Exclude<PostgresCluster['spec']['endpoint'], boolean | undefined>;

/** `endpoint` is absent only if the file disables it. */
export type SpecDraft = ClusterFileDraft<
  Omit<PostgresCluster['spec'], 'endpoint'> & { endpoint: EndpointDocument }
>;

export function readEndpoint<T extends object>(
  setting: T | boolean = true,
): Partial<T> | undefined {
  if (setting === false) return undefined;
  return setting === true ? {} : setting;
}

export const readSpecDraft = (spec: ClusterFileDraft<PostgresCluster['spec']> = {}): SpecDraft => ({
  ...spec,
  endpoint: readEndpoint(spec.endpoint),
});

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
