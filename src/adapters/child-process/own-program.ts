import { extname, join } from 'node:path';

/** Locates a module of pgswarm that runs as a thread or a process, and the options that Node needs for it. */
export function locateOwnProgram(
  directory: string,
  name: string,
): { readonly path: string; readonly execArgv: string[] } {
  const path = join(directory, name + extname(__filename));
  if (!path.endsWith('.ts')) return { path, execArgv: [] };
  const inherited = process.execArgv.flatMap((option, at, all) =>
    ['--require', '-r'].includes(option) ? all.slice(at, at + 2) : [],
  );
  return {
    path,
    execArgv: inherited.length > 0 ? inherited : ['--require', 'ts-node/register/transpile-only'],
  };
}
