import { expect } from 'chai';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { readPage } from '../support/doc-pages';
import { PAGES } from './pages';

const ROOT = join(__dirname, '../..');

/** Returns the anchors that GitHub generates for the headings of a page. */
const listAnchors = (page: string): readonly string[] =>
  [...readPage(page).matchAll(/^#+ (.+)$/gm)].map(([, heading]) =>
    heading!
      .toLowerCase()
      .replaceAll(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );

function isBroken(page: string, link: string): boolean {
  const [file = '', anchor] = link.split('#');
  const target = file === '' ? page : join(dirname(page), file);
  if (!existsSync(join(ROOT, target))) return true;
  return anchor !== undefined && !listAnchors(target).includes(anchor);
}

describe('links in the documentation', () => {
  for (const page of [...PAGES, 'CHANGELOG.md', 'CONTRIBUTING.md']) {
    it(`${page} links to existing files and headings`, () => {
      const links = [...readPage(page).matchAll(/\]\(([^)\s]+)\)/g)]
        .map((match) => match[1]!)
        .filter((link) => !/^[a-z]+:/.test(link));
      expect(links.filter((link) => isBroken(page, link))).to.deep.equal([]);
    });
  }
});
