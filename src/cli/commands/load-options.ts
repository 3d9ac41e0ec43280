/** The options that all forms of `pgswarm load` receive. */

export interface LoadDumpOptions {
  readonly database?: string;
  readonly replace?: boolean;
  /** False with `--no-owner`. */
  readonly owner?: boolean;
  readonly acceptDataLoss?: boolean;
  readonly cancel?: boolean;
  readonly undo?: boolean;
  readonly discardPrevious?: boolean;
  readonly yes?: boolean;
  readonly wait: number;
}
