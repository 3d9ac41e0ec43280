/** Explains why no progress is available for a task that has been assigned to a server. */
export const describeMissingProgress = (report: object | null): string =>
  report === null ? 'progress is unknown because the server is not reporting' : 'not started yet';
