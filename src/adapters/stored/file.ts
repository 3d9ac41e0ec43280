/** Reads and durably writes the files in which pgswarm keeps its own data. */
import { join } from 'node:path';
import { readTextFileIfExists, writeFileDurably } from '../postgres/durable-files';
import { stripFormatVersion, unsupportedFormatReason, withFormatVersion } from './format-version';
import { fromStoredNames, toStoredNames, type NameTable } from './renaming';

export interface TextCodec<T> {
  /** `path` is used only in error messages. */
  readonly decode: (text: string, path: string) => T;
  readonly encode: (value: T) => string;
}

export interface StoredFile<T> {
  readonly name: string;
  /**
   * Returns null if the file does not exist. Throws a `SyntaxError` if it is damaged, and
   * `FormatTooNew` if this release would misread it.
   */
  readonly read: (directory: string) => Promise<T | null>;
  readonly write: (directory: string, value: T) => Promise<void>;
}

export const storedFile = <T>(name: string, { decode, encode }: TextCodec<T>): StoredFile<T> => ({
  name,
  read: async (directory) => {
    const path = join(directory, name);
    const text = await readTextFileIfExists(path);
    return text === null ? null : decode(text, path);
  },
  write: async (directory, value) => {
    await writeFileDurably(join(directory, name), encode(value));
  },
});

interface JsonForm<T> {
  /** How the stored fields differ from those of `T`. */
  readonly fields?: NameTable;
  /** Tells a damaged document from a valid one. */
  readonly isValid?: (stored: Unchecked<T>) => boolean;
  /** A list has no place for the format version. */
  readonly hasVersion?: boolean;
}

export function jsonFile<T>(name: string, form: JsonForm<T> = {}): StoredFile<T> {
  const { fields = {}, isValid = () => true, hasVersion = true } = form;
  const [decodeFields, encodeFields] = [fromStoredNames<T>(fields), toStoredNames(fields)];
  return storedFile(name, {
    decode: (text, path) => {
      const stored = stripFormatVersion<unknown>(JSON.parse(text), `could not read ${path}`);
      if (isValid((stored ?? {}) as Unchecked<T>)) return decodeFields(stored);
      throw new SyntaxError(`${path} is invalid`);
    },
    encode: (value) => (hasVersion ? formatDocument : formatJson)(encodeFields(value)),
  });
}

const formatJson = (value: unknown): string => `${JSON.stringify(value, null, 2)}\n`;

/** Returns the text of a JSON document, with its format version. */
export const formatDocument = (value: unknown): string => formatJson(withFormatVersion(value));

/** The fields of a document that has not been validated yet. */
export type Unchecked<T> = Readonly<Partial<Record<keyof T, unknown>>>;

/**
 * Parses a document whose damage is reported instead of thrown. Returns its fields, or why it cannot
 * be read.
 */
export function parseDocument<T>(text: string): Unchecked<T> | string {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    return 'invalid JSON';
  }
  if (typeof value !== 'object' || value === null) return 'invalid JSON';
  return unsupportedFormatReason(value) ?? (stripFormatVersion(value, '') as Unchecked<T>);
}
