import { expect } from 'chai';
import { isMissingImageError } from '../../../../src/core/swarm/services/image-name';

describe("a task's error", () => {
  for (const error of [
    'No such image: pgswarm:0.6.0-pg17',
    "pull access denied for pgswarm, repository does not exist or may require 'docker login'",
    'failed to resolve reference "example.com/pgswarm:1": example.com/pgswarm:1: not found',
    'error from registry: unauthorized',
    'manifest for example.com/pgswarm:1 not found: manifest unknown',
    'Get "https://registry-1.docker.io/v2/": dial tcp: i/o timeout',
    'unauthorized: authentication required',
  ]) {
    it(`means that the image is missing: ${error}`, () => {
      expect(isMissingImageError(error)).to.equal(true);
    });
  }

  for (const error of [
    'task: non-zero exit (1)',
    'invalid mount config for type "bind": bind source path does not exist: /srv/v2/manifests',
    'starting container failed: exec: "tini": permission denied: unknown',
  ]) {
    it(`has a different cause: ${error}`, () => {
      expect(isMissingImageError(error)).to.equal(false);
    });
  }
});
