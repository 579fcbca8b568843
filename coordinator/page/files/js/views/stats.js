// The statistics of a group. Their code and the chart library are initialized when they are first shown.
import { h } from '../dom.js';
import { empty, section } from '../parts.js';
import { changed, may } from '../state.js';

/** @type {typeof import('../stats/sections.js') | undefined} */
let loaded;

/**
 * Returns a row with a group's current figures, and the sections with its charts, servers and slow log.
 * @param {string} group
 */
export function statistics(group) {
  if (!may('top', group)) return {};
  const { figures, sections } = loaded?.statistics(group) ?? load();
  return { figures: h('dl.figures.panel', figures), sections };
}

function load() {
  import('../stats/sections.js').then((module) => {
    loaded = module;
    changed();
  });
  return { figures: null, sections: section('Statistics', null, empty('Loading…')) };
}
