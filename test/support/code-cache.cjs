/**
 * Preloaded into the servers that tests start, to share compiled code between them. Node 22 provides
 * this as NODE_COMPILE_CACHE, but the lab's image has Node 20. Source maps do not apply.
 */
const { existsSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const { randomUUID } = require('node:crypto');
const Module = require('node:module');
const { dirname } = require('node:path');
const { setTimeout } = require('node:timers');
const { deserialize, serialize } = require('node:v8');
const { Script } = require('node:vm');

/** The cache is written once most functions have run, because V8 compiles them lazily. */
const WARM_AFTER_MS = 8000;

function useCache(file) {
  const cache = existsSync(file) ? deserialize(readFileSync(file)) : new Map();
  const scripts = new Map();

  const compile = Module.prototype._compile;
  Module.prototype._compile = function (source, filename, ...rest) {
    const needsNodeLoader =
      rest[0] === 'module' || source.startsWith('#!') || source.includes('import(');
    if (needsNodeLoader) return compile.call(this, source, filename, ...rest);
    const script = new Script(Module.wrap(source), { filename, cachedData: cache.get(filename) });
    scripts.set(filename, script);
    const scope = [this.exports, Module.createRequire(filename), this, filename, dirname(filename)];
    return script.runInThisContext().apply(this.exports, scope);
  };

  setTimeout(() => {
    if ([...scripts.keys()].every((name) => cache.has(name))) return;
    for (const [name, script] of scripts) cache.set(name, script.createCachedData());
    const unfinished = `${file}.${randomUUID()}`;
    writeFileSync(unfinished, serialize(cache));
    renameSync(unfinished, file);
  }, WARM_AFTER_MS).unref();
}

// The watchdog inherits the options of its instance manager, but not the environment.
const { PGSWARM_TEST_CODE_CACHE: path } = process.env;
if (path !== undefined) useCache(path);
