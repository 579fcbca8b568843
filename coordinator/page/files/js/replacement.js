// The automatic replacement of an offline node, as in `redfleet status`.
import { h } from './dom.js';
import { link } from './parts.js';
import { now } from './state.js';
import { clock, span } from './words.js';

/** @import { Content } from './model.js' */

/**
 * replacement shows when a node is replaced, or why it is not.
 * @param {{replacement?: {with: string, onto?: string[], due?: string, blocked: string}}} node
 * @returns {Content}
 */
export function replacement({ replacement: r }) {
  if (!r) return null;
  if (r.blocked) return h('p.replacement', h('strong', 'Automatic replacement is blocked: '), `${r.blocked}.`);
  const left = r.due ? Date.parse(r.due) - now() : 0;
  const when = left > 0 ? [h('strong', `in ${span(left)}`), `, at ${clock(r.due, now())}`] : 'once replace_after has elapsed';
  const withoutSpare = r.onto ? `Its servers will be rebuilt on ${r.onto.join(', ')} ` : 'It will be removed ';
  if (!r.with) return h('p.replacement', withoutSpare, when, '.');
  return h('p.replacement', 'Spare ', link('node', r.with), ' will replace it ', when, '.');
}
