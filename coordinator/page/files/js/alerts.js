// The alerts that are firing, as in `redfleet alerts`.
import { h } from './dom.js';
import { model } from './model.js';
import { links, paged, section, status, time } from './parts.js';

/** @import { Alert, Content } from './model.js' */

/** @param {Alert} a */
const groupsOf = (a) => a.group?.split(',') ?? [];

const firstStep = (step = '') => ['First step: ', step.split('`').map((text, i) => (i % 2 ? h('code', text) : text))];

/**
 * unhealthyNote shows since when a group is unhealthy. It adds the first step until an alert does, which waits for a problem to last.
 * @param {{name: string, unhealthy_since?: string, first_step?: string}} g
 * @returns {Content}
 */
export function unhealthyNote({ name, unhealthy_since: since, first_step: step }) {
  const advises = step && !model.fleet.alerts?.some((a) => groupsOf(a).includes(name));
  return (since || advises) && h('p.reason', { 'data-unhealthy': true },
    since && ['Since ', time(since), '. '], advises && firstStep(step));
}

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
  return h('li', { key: a.name + a.summary, 'data-alert': a.name },
    h('p.line',
      h('span.line', status(a.severity === 'critical' ? 'bad' : 'warn', a.severity), h('strong', a.name), withGroups && links('group', groupsOf(a))),
      a.since && h('span.dim', 'since ', time(a.since))),
    h('p', a.summary),
    h('p.dim', firstStep(a.first_step)));
}
