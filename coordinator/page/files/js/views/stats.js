// The statistics of a group. Their code and the chart library are loaded when they are first shown.
import { empty, section } from '../parts.js';
import { changed, may } from '../state.js';

/** @type {typeof import('../stats/sections.js') | undefined} */
let loaded;
let nextAttempt = 0;

/**
 * Returns the sections with a group's charts, servers and slow log.
 * @param {string} group
 */
export function statsSections(group) {
  if (!may('top', group)) return null;
  if (loaded) return loaded.sections(group);
  if (Date.now() >= nextAttempt) {
    nextAttempt = Date.now() + 10_000;
    import('../stats/sections.js').then((module) => {
      loaded = module;
      changed();
    }, () => {}); // the page already reports an unreachable coordinator
  }
  return section('Statistics', null, empty('Loading…'));
}
