/** Prepares the product image's build context: the compiled program and its dependencies. */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { cp, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { listBuildContext, type BuildContextEntry } from '../../src/adapters/package/context';
import { step } from './progress';
import { LabError, run } from './shell';

/** The root directory of the repository. */
export const repository = resolve(__dirname, '../..');
const buildDir = join(repository, '.build');

/**
 * Runs `work` with a folder that holds everything the Dockerfile copies. `program` is a folder with a
 * compiled program, for an image of another version; without it, src is compiled. `checkout` supplies
 * the program's packages, scripts and schema. The Dockerfile is always the current one, whose layers are cached.
 */
export async function withContext<T>(
  program: string | undefined,
  work: (context: string) => Promise<T>,
  checkout = repository,
  extensions: readonly string[] = [],
): Promise<T> {
  await mkdir(buildDir, { recursive: true });
  const context = await mkdtemp(join(buildDir, 'image-'));
  try {
    const modules = await productionModules(checkout);
    // Hard links are safe because the build only reads these files.
    await run(['cp', '-al', modules, join(context, 'node_modules')]);
    const compiled = join(context, 'dist');
    await placeProgram(program, compiled);
    const parts = listBuildContext(
      { folder: repository, compiled, packages: [] },
      { kind: 'packages', extensions },
    );
    for (const part of parts) {
      const isCopied = 'source' in part && part.source !== compiled;
      const source = isCopied ? { source: join(checkout, relative(repository, part.source)) } : {};
      await place({ ...part, ...source }, join(context, part.path));
    }
    return await work(context);
  } finally {
    await rm(context, { recursive: true, force: true });
  }
}

async function place(part: BuildContextEntry, target: string): Promise<void> {
  await mkdir(dirname(target), { recursive: true });
  if ('text' in part) await writeFile(target, part.text);
  else if (part.source !== target) await cp(part.source, target, { recursive: true });
}

async function placeProgram(program: string | undefined, target: string): Promise<void> {
  if (program !== undefined) {
    if (!existsSync(join(program, 'main.js'))) {
      throw new LabError(
        `Could not find main.js in ${program}. Specify a directory with a compiled program.`,
      );
    }
    await cp(program, target, { recursive: true });
    return;
  }
  // Compile into the context rather than dist/, so that concurrent builds do not interfere.
  await step('compiling the program', () =>
    run(['npx', 'tsc', '-p', 'tsconfig.build.json', '--outDir', target], { cwd: repository }),
  );
  if (!existsSync(join(target, 'main.js'))) {
    throw new LabError('The compiler did not produce main.js. Check that src/main.ts exists.');
  }
}

/** Installs the production dependencies, cached by the contents of package-lock.json. */
export async function productionModules(checkout: string): Promise<string> {
  const inputs = ['package-lock.json', 'package.json', '.npmrc'];
  const present = inputs.filter((name) => existsSync(join(checkout, name)));
  const hash = createHash('sha256');
  for (const name of present.slice(0, 1)) hash.update(await readFile(join(checkout, name)));
  const cached = join(buildDir, `modules-${hash.digest('hex').slice(0, 12)}`);
  if (!existsSync(cached)) {
    await step('installing the production packages', async () => {
      const fresh = await mkdtemp(join(buildDir, 'modules-new-'));
      for (const name of present) await cp(join(checkout, name), join(fresh, name));
      await run(['npm', 'ci', '--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund'], {
        cwd: fresh,
      });
      await rename(join(fresh, 'node_modules'), cached).catch((error: unknown) => {
        if (!existsSync(cached)) throw error; // Another build was faster.
      });
      await rm(fresh, { recursive: true, force: true });
    });
  }
  return cached;
}
