// A group's outages, as in `redfleet replay --list`.
import { h } from '../dom.js';
import { address, paged, section, status, time } from '../parts.js';
import { now } from '../state.js';
import { number, sentence, span } from '../words.js';

/**
 * These documents are described in docs/reference/json.md.
 * @typedef {{node: string, bytes: number, restore?: string}} Discarded
 * @typedef {{state: 'down' | 'refusing' | 'degraded', shard?: number, cause: string, began: string, until?: string,
 *   least_ms?: number, most_ms?: number, ongoing: boolean, healthy?: string, failover?: string, discarded?: Discarded[]}} Outage
 */

// Longer outages are shown in minutes or hours, without their bounds.
const exactMs = 600_000;

/** @param {{name: string, outages?: Outage[]}} group */
export function outages({ name, outages: all = [] }) {
  const list = (/** @type {Outage[]} */ some) => h('ul.list.panel', some.map((o) => row(o, name)));
  return all.length > 0 && section('Outages', null, paged('outages', [...all].reverse(), list, '', 5));
}

/**
 * elapsed is the time from the start of an outage until a time, or until now.
 * @param {Outage} o
 * @param {string} [until]
 */
function elapsed(o, until) {
  const ms = (until ? Date.parse(until) : now()) - Date.parse(o.began);
  return ms < 1000 ? 'under 1 s' : span(ms);
}

/**
 * lasted is the time without writes. Its bounds are rounded outwards.
 * @param {Outage} o
 */
function lasted(o) {
  if (!o.most_ms || o.most_ms > exactMs) return `about ${elapsed(o, o.until).replace('under ', '')}`;
  const [least, most] = [Math.floor((o.least_ms ?? 0) / 100) / 10, Math.ceil(o.most_ms / 100) / 10];
  return least ? `${least} to ${most} s` : `at most ${most} s`;
}

/** @param {Outage} o */
function durations(o) {
  if (o.state === 'degraded') return status('warn', `degraded for ${elapsed(o, o.healthy)}`);
  const what = o.state === 'refusing' ? 'writes refused' : `${o.shard ? `shard ${o.shard} ` : ''}down`;
  if (!o.until) return status('bad', `${what} for ${elapsed(o)}`);
  return [status('bad', o.state === 'refusing' ? `${what} for ${lasted(o)}` : `${what}, back after ${lasted(o)}`),
    o.ongoing && status('warn', `unhealthy for ${elapsed(o)}`),
    o.healthy && o.state === 'down' && status('warn', `healthy after ${elapsed(o, o.healthy)}`)];
}

/** @param {Discarded} d */
const loss = (d) => h('p', { 'data-discarded': d.node },
  status('bad', 'writes lost'), ` A sync discarded about ${number(d.bytes)} bytes of writes on ${d.node}.`,
  d.restore && [' To load them into a new group, run there: ', h('code', d.restore)]);

/**
 * @param {Outage} o
 * @param {string} group
 */
function row(o, group) {
  return h('li.outage', { key: `${o.began} ${o.state} ${o.shard}`, 'data-outage': o.ongoing ? 'ongoing' : 'over', 'data-stage': o.state },
    h('p', time(o.began), ' ', o.ongoing && [h('span.tag.strong', 'ongoing'), ' '], sentence(o.cause),
      o.failover && [' ', h('a.replay', { href: address('replay', group, o.failover) }, 'Replay')]),
    h('p.legend', durations(o)),
    o.discarded?.map(loss));
}
