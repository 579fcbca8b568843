// A master that is away from its preferred place, as in `redfleet status`.
import { h } from './dom.js';
import { status } from './parts.js';
import { now } from './state.js';
import { clock, span } from './words.js';

/** @import { Content } from './model.js' */

/**
 * @typedef {object} Preference
 * @property {string[] | null} nodes
 * @property {string} [zone]
 * @property {boolean} away
 * @property {string} [chosen_by]
 * @property {string} [return_at]
 * @property {string} [target]
 * @property {string} [blocked]
 * @property {boolean} [returning]
 * @property {string} [failure]
 */

/**
 * placeOf names where a master belongs, as in "zone a" or "n1 or n2".
 * @param {Preference} p
 */
export const placeOf = (p) => (p.zone ? `zone ${p.zone}` : p.nodes?.join(' or ') || 'its preferred node');

/**
 * awayNote shows when a master returns to its preferred place, or why it does not.
 * @param {{name: string, preferred_master?: Preference}} group
 * @returns {Content}
 */
export function awayNote({ name, preferred_master: p }) {
  if (!p?.away) return null;
  return h('p.verdict', { 'data-away': true }, status('busy', `The master is away from ${placeOf(p)}.`), ' ',
    outlook(name, p), p.failure && ` The last attempt failed: ${p.failure}`);
}

/**
 * @param {string} name
 * @param {Preference} p
 * @returns {Content}
 */
function outlook(name, p) {
  if (p.chosen_by) return [`It was chosen by ${p.chosen_by}. To let it return, run `, h('code', `redfleet failover ${name} --release`)];
  if (p.returning) return 'It is returning now.';
  if (p.blocked) return `It cannot return yet: ${p.blocked}.`;
  const left = p.return_at ? Date.parse(p.return_at) - now() : 0;
  return [`It returns to ${p.target} `, left > 0 ? [h('strong', `in ${span(left)}`), `, at ${clock(p.return_at, now())}.`] : 'shortly.'];
}
