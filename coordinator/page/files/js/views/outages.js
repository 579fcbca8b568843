// A group's outages, one row each. The coordinator marks the events with which they begin, change and end.
import { h } from '../dom.js';
import { groupsOf } from '../health.js';
import { address, paged, section, status, time } from '../parts.js';
import { now, state } from '../state.js';
import { sentence, span } from '../words.js';

/**
 * @typedef {{id: string, at: string, node?: string, what: string, why?: string, kind?: string, code?: string,
 *   outage?: 'degraded' | 'down' | 'over'}} Event
 * @typedef {{stages: Event[], events: Event[], end?: Event}} Outage
 */

// A node is declared offline, and a failover is recorded, some seconds after the fault.
const delayMs = 60_000;

/**
 * outagesOf divides a group's events into outages, newest first.
 * @param {string} group
 */
function outagesOf(group) {
  const events = /** @type {Event[]} */ (state.events.all()).filter((e) => groupsOf(e).includes(group)).reverse();
  /** @type {Outage[]} */
  const all = [];
  for (const e of events) {
    if (e.outage && e.outage !== 'over' && (!all.length || all[0].end)) all.unshift({ stages: [e], events: [] });
    else if (all.length && !all[0].end && e.outage === 'over') all[0].end = e;
    else if (e.outage && e.outage !== 'over' && !e.node) all[0].stages.push(e);
    if (all.length && (!all[0].end || Date.parse(e.at) <= Date.parse(all[0].end.at))) all[0].events.push(e);
  }
  return all;
}

/** @param {string} group */
export function outages(group) {
  const all = outagesOf(group);
  const list = (/** @type {Outage[]} */ some) => h('ul.list.panel', some.map((o) => row(o, group)));
  return all.length > 0 && section('Outages', null, paged('outages', all, list, '', 5));
}

/**
 * cause prefers a lost node to the first symptoms, which are often only a failed connection.
 * @param {Outage} outage
 */
function cause({ stages, events }) {
  const early = events.filter((e) => Date.parse(e.at) - Date.parse(stages[0].at) < delayMs);
  const lost = early.filter((e) => e.code === 'node-offline').map((e) => `Node ${e.node} went offline.`);
  const first = early.find((e) => e.outage === 'down') ?? stages[0];
  return [...new Set(lost)].join(' ') || sentence(first.why || first.what);
}

/**
 * durations all count from the start. The time in the state "down" would be too short, because a group whose master has
 * died is only degraded until the sentinels agree.
 * @param {Outage} outage
 */
function durations({ stages, end }) {
  const until = (/** @type {Event | undefined} */ e) => {
    const ms = (e ? Date.parse(e.at) : now()) - Date.parse(stages[0].at);
    return ms < 1000 ? 'under 1 s' : span(ms);
  };
  const down = stages.findLastIndex((e) => e.outage === 'down');
  const back = stages[down + 1] ?? end;
  if (down < 0) return status('warn', `degraded for ${until(end)}`);
  if (!back) return status('bad', `down for ${until(end)}`);
  return [status('bad', `down, back after ${until(back)}`),
    back !== end && status('warn', end ? `healthy after ${until(end)}` : `unhealthy for ${until(end)}`)];
}

/**
 * @param {Outage} outage
 * @param {string} group
 */
function row(outage, group) {
  const { stages: [first], events, end } = outage;
  const failover = events.find((e) => e.kind === 'failover');
  return h('li.outage', { key: first.id, 'data-outage': end ? 'over' : 'ongoing' },
    h('p', time(first.at), ' ', !end && [h('span.tag.strong', 'ongoing'), ' '], cause(outage),
      failover && [' ', h('a.replay', { href: address('replay', group, failover.id) }, 'Replay')]),
    h('p.legend', durations(outage)));
}
