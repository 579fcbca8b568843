// What to do about failing checks. The text is the manual's troubleshooting page, which the coordinator serves.
import { h } from './dom.js';
import { address, checks, empty, fetched, heading, section, table } from './parts.js';

/** @import { Check, Content } from './model.js' */
/** @typedef {{checks: Record<string, string[]>, sections: Record<string, {title: string, text: string}>}} Advice */

/**
 * @param {(advice: Advice) => Content} show
 * @returns {Content}
 */
const withAdvice = (show) => fetched('advice', '', async () => (await fetch('advice.json')).json(), show);

/**
 * failedChecks lists the checks, and once each the sections of the manual that apply.
 * @param {Check[] | undefined} failed
 * @param {string} [group]
 * @returns {Content}
 */
export function failedChecks(failed, group) {
  if (!failed?.length) return null;
  return [section('Failed checks', null, checks(failed)), section('What to do', null, withAdvice((advice) => {
    /** @type {Map<string, Set<string>>} */
    const names = new Map();
    for (const { name } of failed) {
      for (const anchor of Object.hasOwn(advice.checks, name) ? advice.checks[name] : []) {
        names.set(anchor, (names.get(anchor) ?? new Set()).add(name));
      }
    }
    if (!names.size) return empty('The manual has no advice for these checks.');
    return h('ul.list.panel', [...names].map(([anchor, of]) => h('li', { key: anchor, 'data-advice': anchor }, h('details',
      h('summary', advice.sections[anchor].title, [...of].map((name) => h('span.tag', name))),
      markdown(advice.sections[anchor].text, group)))));
  }))];
}

/**
 * helpView shows one section, for the links between them.
 * @param {string} anchor
 * @param {string} [group]
 * @returns {Content}
 */
export const helpView = (anchor, group) => withAdvice(({ sections }) => (Object.hasOwn(sections, anchor)
  ? [heading(sections[anchor].title), h('div.help.panel', markdown(sections[anchor].text, group))]
  : [heading('Page not found'), empty('The manual has no such section.')]));

/**
 * markdown draws the subset of Markdown that the troubleshooting page uses.
 * @param {string} text
 * @param {string} [group] Replaces the manual's example group in commands.
 * @returns {Content}
 */
function markdown(text, group) {
  /** @param {string} command */
  const code = (command) => (group ? command.replace(/\bsessions\b/g, () => group) : command);

  /** @type {(line: string) => Content} */
  const inline = (line) => line.split(/(`[^`]+`|\*\*.+?\*\*|\[[^\]]+\]\([^)]+\))/s).map((part, i) => {
    if (i % 2 === 0) return part;
    if (part.startsWith('`')) return h('code', code(part.slice(1, -1)));
    if (part.startsWith('*')) return h('strong', inline(part.slice(2, -2)));
    const [label, target] = part.slice(1, -1).split('](');
    if (target.startsWith('#')) return h('a', { href: address('help', target.slice(1), group ?? '') }, inline(label));
    return h('span.cited', { title: `In the manual: ${target.replace('../', '')}` }, inline(label));
  });

  /** @type {(block: string) => Content} */
  const draw = (block) => {
    if (block.startsWith('|')) {
      const [head, , ...rows] = block.split('\n').map((row) => row.slice(2, -2).split(' | '));
      return table(head.map((title) => `${title}.wide`), rows.map((cells) => ({ cells: cells.map(inline) })));
    }
    const [first, ...items] = block.split(/^(?:-|\d+\.) /m);
    if (first) return h('p', inline(block));
    return h(block.startsWith('-') ? 'ul' : 'ol', items.map((item) => h('li', inline(item))));
  };

  return h('div.prose', text.split(/^```.*$/m).map((part, i) => (i % 2
    ? h('pre', code(part.trim()))
    : part.split(/\n{2,}/).map((block) => block.trim()).filter(Boolean).map(draw))));
}
