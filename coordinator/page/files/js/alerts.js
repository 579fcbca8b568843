// The alerts that are firing, as in `redfleet alerts`.
import { h } from './dom.js';
import { model } from './model.js';
import { links, paged, section, status, time } from './parts.js';

/** @import { Alert, Content } from './model.js' */

/** @param {Alert} a */
const groupsOf = (a) => a.group?.split(',') ?? [];

/**
 * alertList shows the alerts of one group, or all of them.
 * @param {string} [group]
 * @returns {Content}
 */
export function alertList(group) {
  const shown = (model.fleet.alerts ?? []).filter((a) => !group || groupsOf(a).includes(group));
  const list = (/** @type {Alert[]} */ some) => h('ul.list.panel', some.map((a) => entry(a, !group)));
  return shown.length > 0 && section('Alerts', null, paged('alerts', shown, list, '', 5));
}

/**
 * @param {Alert} a
 * @param {boolean} withGroups
 */
function entry(a, withGroups) {
  const step = (a.first_step ?? '').split('`').map((text, i) => (i % 2 ? h('code', text) : text));
  return h('li', { key: a.name + a.summary, 'data-alert': a.name },
    h('p.line',
      h('span.line', status(a.severity === 'critical' ? 'bad' : 'warn', a.severity), h('strong', a.name), withGroups && links('group', groupsOf(a))),
      a.since && h('span.dim', 'since ', time(a.since))),
    h('p', a.summary),
    h('p.dim', 'First step: ', step));
}
