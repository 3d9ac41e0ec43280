/** The Node.js options that let child processes of tests run TypeScript. */
import { join } from 'node:path';

export const LOADER: readonly string[] = ['--require', join(__dirname, 'typescript.cjs')];
