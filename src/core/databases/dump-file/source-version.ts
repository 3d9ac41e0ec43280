/** Returns the major version in the header of a script or of an archive's list, or NaN. */
export const parseSourceVersion = (text: string): number =>
  Number(/^(?:--|;) +Dumped from database version:? (\d+)/m.exec(text)?.[1]);
