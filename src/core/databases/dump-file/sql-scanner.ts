/**
 * Splits a psql script into statements and meta-commands, in bounded memory. The input is a string
 * of bytes (Latin-1), so any server encoding passes through unchanged. The rules are those of
 * psql's own scanner, `psqlscan.l`.
 */

export type ScriptPart =
  /** A complete statement, with its semicolon. */
  | { readonly kind: 'statement'; readonly text: string }
  /** A line that starts with a backslash, without its line end. */
  | { readonly kind: 'command'; readonly text: string }
  /** The name of a meta-command that is inside a statement, or between a COPY and its data. */
  | { readonly kind: 'embedded'; readonly text: string }
  /** A `--` comment between statements, without its line end. */
  | { readonly kind: 'comment'; readonly text: string }
  /** White space, COPY data, or a piece of a statement that is too long to hold. */
  | { readonly kind: 'raw'; readonly text: string };

const MAX_HELD = 256 * 1024;
/** No token is matched this close to the end of a chunk, because it might continue in the next. */
const LOOKAHEAD = 128;

const WHITE_SPACE = /[ \t\r\f\v]+|\n/y;
/** `trimEnd` would also remove the byte 0xA0, in which a UTF-8 character can end. */
const TRAILING_SPACE = /(?<![ \t\r\f\v])[ \t\r\f\v]+$/;
/** A comment also ends at a carriage return, but a meta-command does not. */
const LINE_ENDS = { comment: /[\r\n]/g, command: /\n/g };
/**
 * Identifiers are matched whole, because they can contain `$` and end in `e`. Every backslash starts
 * a meta-command, except in `\;` and `\:`.
 */
const TOKEN =
  /[eE]'|[A-Za-z_\x80-\xff][\w$\x80-\xff]*|['";]|--|\/\*|\$(?:[A-Za-z_\x80-\xff][\w\x80-\xff]*)?\$|\\(?![;:])[^\s\\]{0,32}/g;
/** What can end each kind of quoted text. A doubled quote ends the text and starts it again. */
const CLOSERS: Readonly<Record<string, RegExp>> = {
  "'": /'/g,
  '"': /"/g,
  "e'": /\\[^]|''|'/g,
  '--': LINE_ENDS.comment,
  '/*': /\/\*|\*\//g,
};
const DOLLAR = /\$/g;
const END_OF_COPY = /\n\\\.\r?(?=\n|$)/g;
const COPY_FROM_STDIN = /^copy\s(?!\s*\()[^]*\sfrom\s+stdin\b/i;
const STRING_SYNTAX_CHANGE =
  /^(?:(?:re)?set\s+(?:session\s+)?standard_conforming_strings|reset\s+all)\b/i;
const IS_TURNED_OFF = /\b(?:off|false|no|0)'?\s*;$/i;
const CONNECT = /^\\c(?:onnect)?\s/;

/** A subscription's comment grows with its tables, and must be omitted together with the subscription. */
const canHold = (text: string): boolean =>
  text.length <= MAX_HELD ||
  (text.length <= 64 * MAX_HELD && text.startsWith('COMMENT ON SUBSCRIPTION '));

export class SqlScanner {
  #input = '';
  #at = 0;
  #parts: ScriptPart[] = [];
  /** The unemitted text of the current statement; null between statements. */
  #statement: string | null = null;
  #isTooLong = false;
  /** The data of a COPY starts on the next line. */
  #isBeforeCopy = false;
  #isInCopy = false;
  /** Whether `standard_conforming_strings` is off, so that all strings have backslash escapes. */
  #hasEscapes = false;
  /** The token that opened the current quoted text or comment. */
  #opener: string | null = null;
  #commentDepth = 0;

  /** Whether the input so far ends inside a statement or inside COPY data. */
  get isIncomplete(): boolean {
    return this.#statement !== null || this.#isBeforeCopy || this.#isInCopy;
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
    if (this.#isBeforeCopy && input.startsWith('\n', this.#at)) {
      this.#isBeforeCopy = false;
      this.#isInCopy = true;
    } else if (this.#find(WHITE_SPACE, Infinity) !== null) {
      this.#parts.push({ kind: 'raw', text: this.#take(WHITE_SPACE.lastIndex) });
    } else if (input.startsWith('--', this.#at)) return this.#scanLine('comment', isLast);
    else if (input.startsWith('\\', this.#at) && !this.#isBeforeCopy) {
      return this.#scanLine('command', isLast);
    } else if (input.startsWith('/*', this.#at)) this.#open('/*', this.#at + 2);
    else this.#statement = '';
    return true;
  }

  #scanLine(kind: keyof typeof LINE_ENDS, isLast: boolean): boolean {
    const end = this.#find(LINE_ENDS[kind], Infinity)?.index;
    if (end !== undefined || isLast) {
      const text = this.#take(end ?? this.#input.length).replace(TRAILING_SPACE, '');
      this.#parts.push({ kind, text });
      if (CONNECT.test(text)) this.#hasEscapes = false;
    } else if (this.#input.length - this.#at <= MAX_HELD) return false;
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
    if (this.#statement !== null && canHold(text)) {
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
    if (token.startsWith('\\')) this.#parts.push({ kind: 'embedded', text: token });
    if (token.startsWith('$')) this.#open(token, end);
    else if (token === "'" && this.#hasEscapes) this.#open("e'", end);
    else if (Object.hasOwn(CLOSERS, token.toLowerCase())) this.#open(token.toLowerCase(), end);
    else this.#append(end);
    if (token === ';') this.#endStatement();
  }

  #endStatement(): void {
    const text = this.#statement ?? '';
    this.#parts.push({ kind: this.#isTooLong ? 'raw' : 'statement', text });
    if (!this.#isTooLong) {
      this.#isBeforeCopy ||= COPY_FROM_STDIN.test(text);
      if (STRING_SYNTAX_CHANGE.test(text)) this.#hasEscapes = IS_TURNED_OFF.test(text);
    }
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
    else if (isDollarEnd || ["'", '"', '\r', '\n', '*/'].includes(found)) this.#commentDepth -= 1;
    if (this.#commentDepth === 0) this.#opener = null;
  }

  #scanCopyData(limit: number): void {
    const match = this.#find(END_OF_COPY, limit);
    this.#isInCopy = match === null;
    const end = match === null ? limit : match.index + match[0].length;
    this.#parts.push({ kind: 'raw', text: this.#take(end) });
  }
}

/** Lists the complete statements of a script, or of its beginning. */
export const listStatements = (bytes: string): readonly string[] =>
  new SqlScanner()
    .scan(bytes, true)
    .flatMap(({ kind, text }) => (kind === 'statement' ? [text] : []));
