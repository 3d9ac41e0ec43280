#!/usr/bin/env node
/**
 * A faster replacement for `initdb` in tests. It creates one template per set of options and copies
 * it, as PostgreSQL's own tests do (INITDB_TEMPLATE). Each copy gets a unique system identifier.
 */
'use strict';
const { execFileSync, spawnSync } = require('node:child_process');
const { createHash, randomBytes } = require('node:crypto');
const fs = require('node:fs');
const { join } = require('node:path');

const INITDB = `${process.argv[1]}.postgresql`;

const options = process.argv.slice(2);
const at = options.indexOf('-D');
const directory = options[at + 1];
const isToBeFilled =
  at !== -1 && (!fs.existsSync(directory) || fs.readdirSync(directory).length === 0);
if (isToBeFilled) {
  copy(templateOf(options.toSpliced(at, 2)), directory);
} else {
  process.exitCode = spawnSync(INITDB, options, { stdio: 'inherit' }).status ?? 1;
}

/** Returns the template, creating it if necessary. If several processes race, the first wins. */
function templateOf(others) {
  const key = createHash('sha256').update(JSON.stringify(others)).digest('hex').slice(0, 12);
  const template = `/tmp/initdb-${process.getuid()}-${key}`;
  if (fs.existsSync(template)) return template;
  const own = `${template}-${process.pid}`;
  execFileSync(INITDB, ['-D', own, ...others], { stdio: ['ignore', 'ignore', 'inherit'] });
  try {
    fs.renameSync(own, template);
  } catch {
    fs.rmSync(own, { recursive: true });
  }
  return template;
}

function copy(template, to) {
  fs.mkdirSync(to, { recursive: true });
  fs.chmodSync(to, 0o700);
  execFileSync('cp', ['-a', `${template}/.`, to]);
  // The system identifier is stored in each WAL segment header and in the checksummed control file.
  const control = join(to, 'global/pg_control');
  const content = fs.readFileSync(control);
  const covered = lengthCovered(content);
  // Keep the upper half of the identifier, which is a timestamp.
  randomBytes(4).copy(content);
  const identifier = content.subarray(0, 8);
  content.writeUInt32LE(crc32c(content.subarray(0, covered)), covered);
  fs.writeFileSync(control, content);
  const isSegment = (name) => /^[0-9A-F]{24}$/.test(name);
  for (const name of fs.readdirSync(join(to, 'pg_wal')).filter(isSegment)) {
    const wal = fs.openSync(join(to, 'pg_wal', name), 'r+');
    fs.writeSync(wal, identifier, 0, identifier.length, 24);
    fs.closeSync(wal);
  }
}

function lengthCovered(content) {
  for (let length = 8; length + 4 <= 512; length += 4) {
    if (content.readUInt32LE(length) === crc32c(content.subarray(0, length))) return length;
  }
  throw new Error('pg_control has no checksum');
}

/** Computes CRC-32C as defined in PostgreSQL's `port/pg_crc32c.h`. */
function crc32c(bytes) {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc >>> 0;
}
