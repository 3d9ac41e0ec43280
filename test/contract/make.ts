/** Records the public interface of the code in this checkout. See README.md in this folder. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { clusterKept } from './cluster';
import { commandsOffered, exitsOffered } from './commands';
import { answersOffered } from './http';
import { metricsOffered } from './metrics';
import { namesOffered } from './names';
import { recordFolder } from './recorded';
import { shapesOffered } from './shapes';
import { fieldsOffered, storedSpecsRead } from './spec';

async function main(version: string): Promise<void> {
  const offered = {
    commands: commandsOffered(),
    exits: await exitsOffered(),
    cluster: clusterKept(),
    answers: await answersOffered(),
    metrics: await metricsOffered(),
    names: namesOffered(version),
    shapes: shapesOffered(),
    spec: fieldsOffered(),
    'spec-read': storedSpecsRead(version),
  };
  const style = await resolveConfig(__filename);
  mkdirSync(recordFolder(version), { recursive: true });
  for (const [name, value] of Object.entries(offered)) {
    const text = await format(JSON.stringify(value), { ...style, parser: 'json' });
    writeFileSync(join(recordFolder(version), `${name}.json`), text);
  }
}

void main(process.argv[2]!);
