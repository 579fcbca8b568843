// The automatic replacement of an offline node, as in `redfleet status`.
import { h } from './dom.js';
import { link } from './parts.js';
import { now } from './state.js';
import { clock, span } from './words.js';

/** @import { Content } from './model.js' */

/**
 * replacement shows when a spare replaces a node, or why none does.
 * @param {{replacement?: {with: string, due?: string, blocked: string}}} node
 * @returns {Content}
 */
export function replacement({ replacement: r }) {
  if (!r) return null;
  if (r.blocked) return h('p.replacement', h('strong', 'Automatic replacement is blocked: '), `${r.blocked}.`);
  const left = r.due ? Date.parse(r.due) - now() : 0;
  const when = left > 0 ? [h('strong', `in ${span(left)}`), `, at ${clock(r.due, now())}`] : 'once replace_after has elapsed';
  return h('p.replacement', 'Spare ', link('node', r.with), ' will replace it ', when, '.');
}
