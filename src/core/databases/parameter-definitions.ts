/**
 * Validates parameter names, types, units and ranges against each PostgreSQL version's
 * `pg_settings`. Values are parsed as in the server (guc.c, `parse_int`, `parse_real`,
 * `parse_bool`). Values that only a running server can validate, such as locale names, are
 * accepted.
 */
import {
  createFieldError,
  fieldPath,
  quoteForMessage,
  createFieldWarning,
  type ValidationFinding,
} from '../model/spec/findings';
import { findClosestMatch } from '../base/suggestions';
import { formatParameterValue, type ParameterValue } from './parameter-values';

/** A parameter's definition in the listed major versions. */
export interface ParameterDefinition {
  readonly versions: readonly number[];
  /** Absent if the type is unknown. */
  readonly type?: 'bool' | 'integer' | 'real' | 'string' | 'enum';
  /** The parameter's implicit unit, such as `kB`, `8kB` or `ms`. */
  readonly unit?: string;
  readonly min?: number;
  readonly max?: number;
  readonly values?: readonly string[];
}

/** Parameter definitions, keyed by lowercase parameter name. */
export type ParameterDefinitions = Readonly<Record<string, readonly ParameterDefinition[]>>;

interface ParameterProblem {
  readonly message: string;
  readonly hint: string;
  /**
   * If true, the problem is reported as a warning instead of an error. This applies to unknown
   * parameters, which may have been added in a PostgreSQL minor release.
   */
  readonly isWarning?: boolean;
}

/** `pg_settings` lists neither `role` nor the former names (guc.c, `map_old_guc_names`). */
const UNLISTED_NAMES = ['role', 'sort_mem', 'vacuum_mem', 'force_parallel_mode'];

/** Maps PostgreSQL's case-sensitive unit names to their values in bytes or milliseconds. */
const UNITS = {
  size: { B: 1, kB: 1024, MB: 1024 ** 2, GB: 1024 ** 3, TB: 1024 ** 4 },
  time: { us: 0.001, ms: 1, s: 1000, min: 60_000, h: 3_600_000, d: 86_400_000 },
} as const;
/** Common misspellings of units, used for hints. */
const SPELLINGS: Readonly<Record<string, readonly string[]>> = {
  kB: ['k', 'kib'],
  MB: ['m', 'mib'],
  GB: ['g', 'gib'],
  TB: ['t', 'tib'],
  s: ['sec', 'secs', 'second', 'seconds'],
  min: ['m', 'mins', 'minute', 'minutes'],
  h: ['hr', 'hour', 'hours'],
  d: ['day', 'days'],
};
const NUMBER = /^\s*([-+]?(?:0x[\da-f]+|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?))\s*([a-z]*)\s*$/i;
/**
 * Enum values that PostgreSQL accepts but `pg_settings` does not list (guc_tables.c). If
 * `pg_settings` lists one of these keys for a parameter, the values under that key are also
 * accepted.
 */
const HIDDEN_ENUM_VALUES: Readonly<Record<string, readonly string[]>> = {
  on: ['true', 'yes', '1', 'false', 'no', '0'],
  off: ['true', 'yes', '1', 'false', 'no', '0'],
  debug1: ['debug', 'info', 'fatal', 'panic'],
  minimal: ['archive', 'hot_standby'],
};

/**
 * Finds parameters that this PostgreSQL version would reject. Skips extension parameters, whose
 * names contain a dot.
 */
export function checkParameterValues(
  path: string,
  parameters: Readonly<Record<string, ParameterValue | undefined>>,
  { version, forms }: { readonly version: number; readonly forms: ParameterDefinitions },
): ValidationFinding[] {
  return Object.entries(parameters).flatMap(([name, value]) => {
    if (name.includes('.') || value === undefined) return [];
    const problem = checkParameter(name.toLowerCase(), formatParameterValue(value), version, forms);
    if (problem === null) return [];
    const finding = problem.isWarning === true ? createFieldWarning : createFieldError;
    return [finding(fieldPath(path, name), problem.message, problem.hint)];
  });
}

function checkParameter(
  name: string,
  text: string,
  version: number,
  forms: ParameterDefinitions,
): ParameterProblem | null {
  const all = definitionsOf(name, forms);
  const form = all.find(({ versions }) => versions.includes(version));
  if (form !== undefined) return checkValue(name, text, form) ?? checkContainerSupport(name, text);
  if (UNLISTED_NAMES.includes(name)) return null;
  const message = `PostgreSQL ${version} has no parameter ${name}`;
  const others = all.flatMap(({ versions }) => versions);
  if (others.length > 0) {
    return {
      message,
      hint: `remove this parameter, which exists only in PostgreSQL ${others.join(', ')}`,
      // Security fixes sometimes add a newer parameter to older branches.
      isWarning: others.every((other) => other > version),
    };
  }
  const names = Object.keys(forms).filter((each) => isIn(forms[each], version));
  const suggestion = findClosestMatch(name, names);
  if (suggestion !== null) return { message, hint: `did you mean ${suggestion}?` };
  return { message, hint: 'check the parameter name in the PostgreSQL manual', isWarning: true };
}

function checkContainerSupport(name: string, text: string): ParameterProblem | null {
  if (name.startsWith('lc_') && !/^(|C|POSIX|(C|en_US)\.(UTF-?8|utf-?8))$/.test(text)) {
    return {
      message: `the default image lacks the locale ${quoteForMessage(text)}`,
      hint: 'use C.UTF-8 or en_US.UTF-8, unless your image adds this locale',
      isWarning: true,
    };
  }
  if (name !== 'io_method' || text.toLowerCase() !== 'io_uring') return null;
  return {
    message: "Docker's default seccomp profile blocks io_uring, so PostgreSQL may fail to start",
    hint: 'use worker, unless the Docker daemons use a profile that allows io_uring',
    isWarning: true,
  };
}

/** Parameters that hold a file mode, which is conventionally written in octal with a leading 0. */
const MODES: readonly string[] = ['log_file_mode', 'unix_socket_permissions'];

/**
 * Whether the value must reach PostgreSQL verbatim. For example, `1.10` must not become the number
 * 1.1.
 */
export function isTextParameter(name: string, forms: ParameterDefinitions): boolean {
  const all = definitionsOf(name.toLowerCase(), forms);
  const isText = all.length > 0 && all.every(({ type }) => type === 'string');
  return isText || MODES.includes(name.toLowerCase());
}

export const isNumericParameter = (name: string, forms: ParameterDefinitions): boolean =>
  definitionsOf(name.toLowerCase(), forms).some(
    ({ type }) => type === 'integer' || type === 'real',
  );

const definitionsOf = (key: string, forms: ParameterDefinitions): readonly ParameterDefinition[] =>
  Object.hasOwn(forms, key) ? (forms[key] ?? []) : [];

const isIn = (forms: readonly ParameterDefinition[] = [], version: number): boolean =>
  forms.some(({ versions }) => versions.includes(version));

function checkValue(
  name: string,
  text: string,
  form: ParameterDefinition,
): ParameterProblem | null {
  switch (form.type) {
    case 'bool':
      return isBoolean(text)
        ? null
        : { message: `${name} requires a Boolean value`, hint: 'use on or off' };
    case 'enum':
      return checkEnum(name, text, form.values ?? []);
    case 'integer':
    case 'real':
      return checkNumber(name, text, form);
    default:
      return null;
  }
}

/**
 * Maps each Boolean literal to the length of its shortest unambiguous prefix (bool.c,
 * `parse_bool`).
 */
const BOOLEANS = { true: 1, false: 1, yes: 1, no: 1, on: 2, off: 2, 1: 1, 0: 1 };

function isBoolean(text: string): boolean {
  const word = text.toLowerCase();
  return Object.entries(BOOLEANS).some(
    ([whole, least]) => word.length >= least && whole.startsWith(word),
  );
}

function checkEnum(name: string, text: string, values: readonly string[]): ParameterProblem | null {
  const word = text.toLowerCase();
  const known = values.flatMap((value) => [
    value.toLowerCase(),
    ...(HIDDEN_ENUM_VALUES[value] ?? []),
  ]);
  if (known.includes(word)) return null;
  const suggestion = findClosestMatch(text, values);
  const hint = `use ${suggestion ?? `one of ${values.join(', ')}`}`;
  return { message: `invalid value ${quoteForMessage(text)} for ${name}`, hint };
}

function checkNumber(
  name: string,
  text: string,
  form: ParameterDefinition,
): ParameterProblem | null {
  const { unit = '' } = form;
  const [, digits, written = ''] = NUMBER.exec(text) ?? [];
  if (digits === undefined) {
    const hint =
      unit === '' ? 'specify a number' : `specify a number with a unit, such as ${exampleOf(unit)}`;
    return {
      message: `invalid value ${quoteForMessage(text)} for ${name}: expected a number`,
      hint,
    };
  }
  const factor = written === '' ? 1 : factorOf(written, unit);
  if (factor === null) return wrongUnit(name, text, { digits, written, unit });
  return checkRange(name, text, { form, unit, value: numberOf(digits) * factor });
}

/** Parses a number. As in C's strtol() with base 0, a leading zero indicates octal. */
const numberOf = (digits: string): number =>
  /^[-+]?0[0-7]+$/.test(digits) ? parseInt(digits, 8) : Number(digits);

function checkRange(
  name: string,
  text: string,
  { form, unit, value }: { form: ParameterDefinition; unit: string; value: number },
): ParameterProblem | null {
  const { type, min = -Infinity, max = Infinity } = form;
  const kept = type === 'integer' ? roundToEven(value) : value;
  if (kept >= min && kept <= max) return null;
  const range = `${min}${unitText(unit)} to ${max}${unitText(unit)}`;
  return {
    message: `value ${quoteForMessage(text)} is out of range for ${name}`,
    hint: `use a value from ${range}`,
  };
}

/** Rounds half to even, like C's rint(). */
function roundToEven(value: number): number {
  const floor = Math.floor(value);
  if (value - floor !== 0.5) return Math.round(value);
  return floor % 2 === 0 ? floor : floor + 1;
}

/** Splits a unit such as `8kB` (one block) into a multiplier and a base unit. */
function partsOf(unit: string): { readonly count: number; readonly base: string } {
  const [, count = '', base = ''] = /^(\d*)(.*)$/.exec(unit) ?? [];
  return { count: count === '' ? 1 : Number(count), base };
}

function kindOf(unit: string): Readonly<Record<string, number>> | null {
  const { base } = partsOf(unit);
  return Object.values(UNITS).find((units) => Object.hasOwn(units, base)) ?? null;
}

/**
 * Returns the conversion factor from the user's unit to the parameter's unit, or null if the units
 * are incompatible.
 */
function factorOf(written: string, unit: string): number | null {
  const units = kindOf(unit);
  if (units === null || !Object.hasOwn(units, written)) return null;
  const { count, base } = partsOf(unit);
  return (units[written] ?? NaN) / (count * (units[base] ?? NaN));
}

function wrongUnit(
  name: string,
  text: string,
  { digits, written, unit }: { digits: string; written: string; unit: string },
): ParameterProblem {
  const units = Object.keys(kindOf(unit) ?? {});
  if (units.length === 0) {
    return {
      message: `invalid value ${quoteForMessage(text)} for ${name}: this parameter does not accept a unit`,
      hint: `use ${digits}`,
    };
  }
  const word = written.toLowerCase();
  const suggestion = units.find(
    (each) => each.toLowerCase() === word || SPELLINGS[each]?.includes(word) === true,
  );
  const message = `invalid value ${quoteForMessage(text)} for ${name}: unknown unit ${written}`;
  const hint =
    suggestion === undefined ? `use one of ${units.join(', ')}` : `use ${digits}${suggestion}`;
  return { message, hint };
}

const unitText = (unit: string): string => (partsOf(unit).count === 1 ? unit : ` × ${unit}`);
const exampleOf = (unit: string): string => (kindOf(unit) === UNITS.time ? '5min' : '64MB');
