/** Quotes an argument for a POSIX shell. */
export const quoteShellArgument = (text: string): string => `'${text.replaceAll("'", `'\\''`)}'`;
