/**
 * Compiles TypeScript with ts-node and caches the output in `.build`. The tests start hundreds of
 * processes, and recompiling for each one used half of the total CPU time.
 */
const { createHash, randomUUID } = require('node:crypto');
const { chmodSync, mkdirSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { join, resolve } = require('node:path');

const root = resolve(__dirname, '../..');
const folder = join(root, '.build/compiled');
const project = resolve(root, process.env.TS_NODE_PROJECT ?? 'tsconfig.json');
const hash = (text) => createHash('sha1').update(text).digest('hex');
/** The inputs other than the source file that affect the compiler's output. */
const settings = [project, join(root, 'tsconfig.json'), join(root, 'package-lock.json')]
  .map((path) => readFileSync(path))
  .join('');
const settingsHash = hash(settings);

let compiler = null;

function compile(source, path) {
  // Load the compiler lazily, because loading it takes longer than most test processes run.
  compiler ??= require('ts-node').create({ transpileOnly: true, project });
  // Use Node's own source map support, which also covers cached files.
  Error.prepareStackTrace = undefined;
  return compiler.compile(source, path);
}

/** The first line of a cache file is the hash of its inputs. */
function compiled(source, path) {
  const made = hash(settingsHash + source);
  const kept = join(folder, hash(project + path));
  try {
    const text = readFileSync(kept, 'utf8');
    if (text.startsWith(made)) return text.slice(made.length + 1);
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
  }
  const output = compile(source, path);
  keep(kept, `${made}\n${output}`);
  return output;
}

/** Permission errors are ignored, because the file can simply be compiled again. */
function keep(path, text) {
  const unfinished = `${path}.${randomUUID()}`;
  try {
    if (mkdirSync(folder, { recursive: true }) !== undefined) chmodSync(folder, 0o777);
    writeFileSync(unfinished, text);
    renameSync(unfinished, path);
  } catch (error) {
    if (error.code !== 'EACCES') throw error;
  }
}

process.setSourceMapsEnabled(true);
require.extensions['.ts'] = (module, path) => {
  module._compile(compiled(readFileSync(path, 'utf8'), path), path);
};
