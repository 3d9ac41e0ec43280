/**
 * Splits a psql script into statements and meta-commands, in bounded memory. The input is a string
 * of bytes (Latin-1), so any server encoding passes through unchanged.
 */

export type ScriptPart =
  /** A complete statement, with its semicolon. */
  | { readonly kind: 'statement'; readonly text: string }
  /** A line that starts with a backslash, without its line end. */
  | { readonly kind: 'command'; readonly text: string }
  /** A `--` comment between statements, without its line end. */
  | { readonly kind: 'comment'; readonly text: string }
  /** White space, COPY data, or a piece of a statement that is too long to hold. */
  | { readonly kind: 'raw'; readonly text: string };

const MAX_HELD = 256 * 1024;
/** No token is matched this close to the end of a chunk, because it might continue in the next. */
const LOOKAHEAD = 128;

const WHITE_SPACE = /[ \t\r\n\f\v]+/y;
/** Identifiers are matched whole, because they can contain `$` and end in `e`. */
const TOKEN =
  /[eE]'|[A-Za-z_\x80-\xff][\w$\x80-\xff]*|['";]|--|\/\*|\$(?:[A-Za-z_\x80-\xff][\w\x80-\xff]*)?\$/g;
/** What can end each kind of quoted text. A doubled quote ends the text and starts it again. */
const CLOSERS: Readonly<Record<string, RegExp>> = {
  "'": /'/g,
  '"': /"/g,
  "e'": /\\[^]|''|'/g,
  '--': /\n/g,
  '/*': /\/\*|\*\//g,
};
const DOLLAR = /\$/g;
const END_OF_COPY = /\n\\\.\r?(?=\n|$)/g;
const COPY_FROM_STDIN = /^copy\s[^]*\sfrom\s+stdin\b/i;

export class SqlScanner {
  #input = '';
  #at = 0;
  #parts: ScriptPart[] = [];
  /** The unemitted text of the current statement; null between statements. */
  #statement: string | null = null;
  #isTooLong = false;
  #isInCopy = false;
  /** The token that opened the current quoted text or comment. */
  #opener: string | null = null;
  #commentDepth = 0;

  /** Whether the input so far ends inside a statement or inside COPY data. */
  get isIncomplete(): boolean {
    return this.#statement !== null || this.#isInCopy;
  }

  scan(chunk: string, isLast = false): readonly ScriptPart[] {
    this.#input = this.#input.slice(this.#at) + chunk;
    this.#at = 0;
    this.#parts = [];
    const limit = this.#input.length - (isLast ? 0 : LOOKAHEAD);
    while (this.#at < limit) {
      if (this.#isInCopy) this.#scanCopyData(limit);
      else if (this.#opener !== null) this.#scanQuoted(this.#opener, limit);
      else if (this.#statement !== null) this.#scanStatement(limit);
      else if (!this.#scanBetweenStatements(isLast)) break;
    }
    return this.#parts;
  }

  #take(end: number): string {
    const text = this.#input.slice(this.#at, end);
    this.#at = end;
    return text;
  }

  #find(pattern: RegExp, limit: number): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    const match = pattern.exec(this.#input);
    return match !== null && match.index < limit ? match : null;
  }

  /** Returns false if the rest of a line is needed. */
  #scanBetweenStatements(isLast: boolean): boolean {
    const input = this.#input;
    if (this.#find(WHITE_SPACE, Infinity) !== null) {
      this.#parts.push({ kind: 'raw', text: this.#take(WHITE_SPACE.lastIndex) });
    } else if (input.startsWith('--', this.#at) || input.startsWith('\\', this.#at)) {
      const kind = input.startsWith('--', this.#at) ? 'comment' : 'command';
      const end = input.indexOf('\n', this.#at);
      if (end !== -1 || isLast) {
        this.#parts.push({ kind, text: this.#take(end === -1 ? input.length : end).trimEnd() });
      } else if (input.length - this.#at <= MAX_HELD) return false;
      else this.#statement = '';
    } else if (input.startsWith('/*', this.#at)) this.#open('/*', this.#at + 2);
    else this.#statement = '';
    return true;
  }

  #open(opener: string, end: number): void {
    this.#opener = opener;
    this.#commentDepth = 1;
    this.#append(end);
  }

  #append(end: number): void {
    const text = (this.#statement ?? '') + this.#take(end);
    if (this.#statement !== null && text.length <= MAX_HELD) {
      this.#statement = text;
      return;
    }
    this.#parts.push({ kind: 'raw', text });
    if (this.#statement === null) return;
    this.#statement = '';
    this.#isTooLong = true;
  }

  #scanStatement(limit: number): void {
    const match = this.#find(TOKEN, limit);
    const [token = ''] = match ?? [];
    const end = match === null ? limit : match.index + token.length;
    if (token.startsWith('$')) this.#open(token, end);
    else if (Object.hasOwn(CLOSERS, token.toLowerCase())) this.#open(token.toLowerCase(), end);
    else this.#append(end);
    if (token !== ';') return;
    const text = this.#statement ?? '';
    this.#parts.push({ kind: this.#isTooLong ? 'raw' : 'statement', text });
    this.#isInCopy = !this.#isTooLong && COPY_FROM_STDIN.test(text);
    this.#statement = null;
    this.#isTooLong = false;
  }

  #scanQuoted(opener: string, limit: number): void {
    const match = this.#find(CLOSERS[opener] ?? DOLLAR, limit);
    if (match === null) {
      this.#append(limit);
      return;
    }
    const [found] = match;
    const isDollarEnd = found === '$' && this.#input.startsWith(opener, match.index);
    this.#append(match.index + (isDollarEnd ? opener : found).length);
    if (found === '/*') this.#commentDepth += 1;
    else if (isDollarEnd || ["'", '"', '\n', '*/'].includes(found)) this.#commentDepth -= 1;
    if (this.#commentDepth === 0) this.#opener = null;
  }

  #scanCopyData(limit: number): void {
    const match = this.#find(END_OF_COPY, limit);
    this.#isInCopy = match === null;
    const end = match === null ? limit : match.index + match[0].length;
    this.#parts.push({ kind: 'raw', text: this.#take(end) });
  }
}
