/** Opens a dedicated lab for the fault matrix and the failover benchmark. */
import { Deployment } from '../e2e/deployment';
import { step } from '../lab/progress';
import { run } from '../lab/shell';
import { repository } from '../lab/stage';

export interface LabChoice {
  readonly lab: string;
  /** Whether to build the program and image from source or use the existing ones. */
  readonly image: 'build' | 'existing';
}

/** Compiles the program if requested and starts the lab with the operator installed. */
export async function openLab({ lab, image }: LabChoice): Promise<Deployment> {
  if (image === 'build') {
    await step('compiling the program', () =>
      run(['npm', 'run', '--silent', 'build'], { cwd: repository }),
    );
  }
  return Deployment.open(lab, { image });
}
