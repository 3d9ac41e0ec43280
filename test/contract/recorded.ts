/** The recorded public interface of the previous release, with one file per topic. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Spec } from '../../src/core/model/spec/spec';
import { PREVIOUS_RELEASE } from '../support/releases';
import { type KeptCluster } from './cluster';
import { type Commands } from './commands';
import { type Environments } from './environment';
import { type Answers } from './http';
import { type Metrics } from './metrics';
import { type Names } from './names';
import { type Shape } from './shapes';
import { type Fields } from './spec';

interface Records {
  readonly answers: Readonly<Record<string, Answers>>;
  readonly cluster: KeptCluster;
  readonly commands: Commands;
  readonly environment: Environments;
  readonly exits: Readonly<Record<string, number>>;
  readonly metrics: Readonly<Record<string, Metrics>>;
  readonly names: Names;
  readonly shapes: Readonly<Record<string, Shape>>;
  readonly spec: Fields;
  readonly 'spec-read': Readonly<Record<string, Spec>>;
}

export const recordFolder = (version: string): string => join(__dirname, 'record', version);

export const recorded = <Name extends keyof Records>(name: Name): Records[Name] =>
  JSON.parse(
    readFileSync(join(recordFolder(PREVIOUS_RELEASE.version), `${name}.json`), 'utf8'),
  ) as Records[Name];
