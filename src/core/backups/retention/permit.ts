/**
 * The functions that delete backups, WAL and earlier archives accept only a `Permitted` argument. The
 * linter allows only the deletion gate to create one.
 */
declare const PERMITTED: unique symbol;

export type Permitted<T> = T & { readonly [PERMITTED]: true };

export const permit = <T>(target: T): Permitted<T> => target as Permitted<T>;

/** Extends a permit to a file or object that belongs to its target. */
export const partOf = <T>(_whole: Permitted<unknown>, part: T): Permitted<T> => permit(part);
