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
export type ScheduleDraft = NonNullable<
  NonNullable<NonNullable<SpecDraft['backup']>['schedules']>[number]
>;
export type ServerDraft = NonNullable<NonNullable<SpecDraft['servers']>[number]>;
