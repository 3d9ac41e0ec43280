import { type FileHandle } from 'node:fs/promises';

/** Runs `use` with an open file, and closes the file afterwards, even if `use` fails. */
export async function withOpenFile<T>(
  file: FileHandle,
  use: (file: FileHandle) => Promise<T>,
): Promise<T> {
  try {
    return await use(file);
  } finally {
    await file.close();
  }
}
