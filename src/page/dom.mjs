/**
 * Helpers that create and update DOM elements. They never parse strings as HTML, which prevents
 * script injection.
 * @typedef {Node | string | number | null | false | undefined} Child
 * @typedef {Record<string, string | number | boolean | null | undefined>} Attributes
 */

/**
 * Creates an element, as in `h('p', { class: 'note' }, 'text')`. Null and false attributes are
 * omitted. Names that start with `--` set CSS custom properties.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} [attributes]
 * @param {...(Child | readonly Child[])} children
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, attributes = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (isAbsent(value)) continue;
    const text = value === true ? '' : String(value);
    if (name.startsWith('--')) element.style.setProperty(name, text);
    else element.setAttribute(name, text);
  }
  for (const child of children.flat()) {
    if (!isAbsent(child)) element.append(child instanceof Node ? child : String(child));
  }
  return element;
}

/**
 * @template Value
 * @param {Value | null | undefined | false} value
 * @returns {value is null | undefined | false}
 */
const isAbsent = (value) => value === null || value === undefined || value === false;

/** SVG path data for 16 × 16 outline icons. */
const ICONS = {
  good: 'M3 8.5l3.2 3.2L13 5',
  warn: 'M8 2.5 14.5 13.5H1.5zM8 6.5v3M8 11.5v.2',
  bad: 'M4 4l8 8M12 4l-8 8',
  primary: 'M8 1.5 14.5 8 8 14.5 1.5 8z',
  standby: 'M8 2.5a5.5 5.5 0 1 0 .01 0z',
  none: 'M3 8h10',
  change: 'M2 5.5h11l-3-3M14 10.5H3l3 3',
  pause: 'M5.5 3v10M10.5 3v10',
  wait: 'M8 2a6 6 0 1 0 .01 0zM8 4.8V8l2.3 1.600',
  begin: 'M8 5.5a2.5 2.5 0 1 0 .01 0z',
  sun: 'M8 5a3 3 0 1 0 .01 0zM8 1v1.5M8 13.5V15M1 8h1.5M13.5 8H15M3 3l1 1M12 12l1 1M13 3l-1 1M4 12l-1 1',
  moon: 'M13 9.5A5.5 5.5 0 1 1 6.5 3 4.5 4.5 0 0 0 13 9.5z',
  auto: 'M8 2a6 6 0 1 0 .01 0zM8 2v12M8 5h4.5M8 8h5.8M8 11h4.5',
};
/** @typedef {keyof typeof ICONS} Icon */

/**
 * Icons are hidden from screen readers, so each icon needs an adjacent text label.
 * @param {Icon} name
 * @returns {SVGElement}
 */
export function renderIcon(name) {
  const svg = document.createElementNS('http://www.w3.org/2000/svg', 'svg');
  for (const [attribute, value] of [
    ['viewBox', '0 0 16 16'],
    ['class', `icon icon-${name}`],
    ['aria-hidden', 'true'],
  ]) {
    svg.setAttribute(/** @type {string} */ (attribute), /** @type {string} */ (value));
  }
  const path = document.createElementNS('http://www.w3.org/2000/svg', 'path');
  path.setAttribute('d', ICONS[name]);
  svg.append(path);
  return svg;
}

/**
 * Renders a `time` element whose tooltip shows the exact date and time.
 * @param {string} at ISO 8601
 * @param {string} text
 */
export const renderTime = (at, text) =>
  h('time', { datetime: at, title: new Date(at).toLocaleString() }, text);

/**
 * Renders a message with each validation error and hint on its own line. The operator puts the
 * first error on the same line as the file name, so a line break is inserted there.
 * @param {string} message
 */
export const renderMessage = (message) =>
  h('span', { class: 'message' }, message.replaceAll(/: (?=(?:error|warning): )/g, ':\n'));

/**
 * Updates `live` in place to match `target`. Reusing elements preserves focus, selection, scroll
 * positions, expanded details and transitions. Children of `data-own` elements are left unchanged.
 * @param {Element} live
 * @param {Element} target
 */
export function patchElement(live, target) {
  for (const { name } of [...live.attributes]) {
    const isKept = name === 'open' || name === 'style';
    if (!isKept && !target.hasAttribute(name)) live.removeAttribute(name);
  }
  for (const { name, value } of target.attributes) {
    if (name !== 'style' && live.getAttribute(name) !== value) live.setAttribute(name, value);
  }
  if (live instanceof HTMLElement && target instanceof HTMLElement) {
    // The content security policy blocks setting the `style` attribute, but allows `cssText`.
    if (live.style.cssText !== target.style.cssText) live.style.cssText = target.style.cssText;
  }
  if (!target.hasAttribute('data-own')) patchChildren(live, target);
}

/**
 * @param {Element} live
 * @param {Element} target
 */
function patchChildren(live, target) {
  const all = [...target.childNodes];
  for (const [index, targetChild] of all.entries()) {
    const match = findMatchingChild(live, index, targetChild);
    if (match === null) {
      live.insertBefore(targetChild, live.childNodes[index] ?? null);
      continue;
    }
    if (live.childNodes[index] !== match) live.insertBefore(match, live.childNodes[index] ?? null);
    if (match instanceof Element && targetChild instanceof Element) {
      patchElement(match, targetChild);
    } else if (match.nodeValue !== targetChild.nodeValue) match.nodeValue = targetChild.nodeValue;
  }
  while (live.childNodes.length > all.length) live.lastChild?.remove();
}

/**
 * Finds a reusable child by its key, or by its position if it has no key.
 * @param {Element} live
 * @param {number} index
 * @param {Node} targetChild
 */
function findMatchingChild(live, index, targetChild) {
  const key = getKey(targetChild);
  const rest = [...live.childNodes].slice(index);
  const found = key === null ? rest[0] : rest.find((each) => getKey(each) === key);
  const isSame = found?.nodeName === targetChild.nodeName && getKey(found) === key;
  return isSame ? found : null;
}

/** @param {Node} node */
const getKey = (node) => (node instanceof Element ? node.getAttribute('data-key') : null);
