/** The lab and the environment variables with which a job runs. */
import { Lab } from '../lab/lab';
import { type Job } from './jobs';
import { createMemoryFolder } from './prepare';

export async function createLab(name: string): Promise<void> {
  const lab = await Lab.open(name);
  await lab.remove();
  await lab.up({ image: 'existing' });
}

export async function environmentOf(job: Job, lab: string | undefined): Promise<NodeJS.ProcessEnv> {
  const { env } = process;
  if (job.usesMemory === true) {
    const folder = await createMemoryFolder();
    return folder === null ? env : { ...env, TMPDIR: folder };
  }
  if (lab === undefined) return env;
  const manager = job.usesManager === true ? await (await Lab.open(lab)).manager() : null;
  return {
    ...env,
    ...(manager === null ? {} : { DOCKER_HOST: manager }),
    PGSWARM_TEST_LAB: lab,
    PGSWARM_TEST_IMAGE: 'existing',
  };
}
