import { errorMessage, OperatingError } from '../../src/core/base/errors';

/** Returns the OperatingError that the promise rejects with. Any other outcome fails the test. */
export async function failureOf(effect: Promise<unknown>): Promise<OperatingError> {
  try {
    await effect;
  } catch (error) {
    if (error instanceof OperatingError) return error;
    throw new Error(`not an operating error: ${errorMessage(error)}`, { cause: error });
  }
  throw new Error('expected the operation to fail, but it succeeded');
}
