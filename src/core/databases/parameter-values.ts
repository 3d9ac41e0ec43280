/** Converts the value of a parameter in a cluster file to the text that PostgreSQL reads. */

/** A parameter value as written in `spec.postgres.parameters`. */
export type ParameterValue = string | number | boolean;

/** Formats a value for PostgreSQL. YAML booleans become `on` or `off`. */
export function formatParameterValue(value: ParameterValue): string {
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return String(value);
}
