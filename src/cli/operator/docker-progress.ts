/** Shows the progress of a Docker image operation, and Docker's output if it fails. */
import { type DockerProgressStream } from '../../adapters/swarm/images';
import {
  formatTransferProgress,
  parseBuildStep,
  updateLayerProgress,
  type LayerProgress,
} from '../../core/swarm/images/progress';
import { createCommandError } from '../exit';
import { type CliPorts } from '../ports';
import { createProgressPrinter } from '../text/progress';

/** Number of trailing output lines to show for a failed step. */
const MAX_OUTPUT_LINES = 15;
const NO_LAYERS: LayerProgress = new Map();

/**
 * Prints Docker's progress messages. `attempt` describes the operation for error messages, as in
 * "Could not build pgswarm".
 */
export async function showDockerProgress(
  ports: CliPorts,
  messages: DockerProgressStream,
  attempt: string,
): Promise<void> {
  const show = createProgressPrinter(ports);
  let step: string | null = null;
  let layers = NO_LAYERS;
  let outputLines: readonly string[] = [];
  for await (const message of messages) {
    const error = message.errorDetail?.message ?? message.error;
    if (error !== undefined) {
      for (const line of outputLines) ports.output.note(`  ${line.trimEnd()}`);
      const why = describeFailure(error, step, outputLines);
      throw createCommandError('DockerFailed', `Could not ${attempt}: ${why}`);
    }
    const next = parseBuildStep(message);
    step = next ?? step;
    outputLines = next === null ? withLines(outputLines, message.stream) : [];
    layers = next === null ? updateLayerProgress(layers, message) : NO_LAYERS;
    const sentence = [step, formatTransferProgress(layers)]
      .filter((part) => part !== null)
      .join(', ');
    if (sentence !== '') show(sentence);
  }
}

function withLines(outputLines: readonly string[], text = ''): readonly string[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '' && !line.startsWith(' --->'));
  return [...outputLines, ...lines].slice(-MAX_OUTPUT_LINES);
}

function describeFailure(
  error: string,
  step: string | null,
  outputLines: readonly string[],
): string {
  // Docker's error repeats the step's command, which can be very long. Keep only the exit code.
  const code = /returned a non-zero code: (\d+)/.exec(error)?.[1];
  const why = code === undefined ? error : `${step ?? 'a step'} failed with exit code ${code}`;
  const all = [...outputLines, error].join('\n');
  const hint = HINTS.find(([pattern]) => pattern.test(all))?.[1] ?? '';
  return why.replace(/\.?$/, '.') + hint;
}

/** Hints for common Docker errors. */
const HINTS: readonly (readonly [RegExp, string])[] = [
  [
    /^(?![^]*(?:failure resolving|could not resolve|unable to connect))[^]*Unable to locate package postgresql-\d+-/i,
    ' The distribution has no package for this extension. Check the name, or use --from with an image that contains it.',
  ],
  [
    /no basic auth|unauthorized|authentication required|denied: /i,
    ' The registry requires authentication. Run `docker login` first.',
  ],
  [
    /failure resolving|could not resolve|unable to connect|dial tcp/i,
    ' The build could not reach the internet. Try --network host, or build on a machine with internet access.',
  ],
];
