import { extname, join } from 'node:path';

/** Locates a module of pgswarm that runs as a thread or a process, and the options that Node needs for it. */
export function locateOwnProgram(
  directory: string,
  name: string,
): { readonly path: string; readonly execArgv: string[] } {
  const path = join(directory, name + extname(__filename));
  if (!path.endsWith('.ts')) return { path, execArgv: [] };
  const loader = ['--require', 'ts-node/register/transpile-only'];
  return { path, execArgv: process.execArgv.length === 0 ? loader : process.execArgv };
}
