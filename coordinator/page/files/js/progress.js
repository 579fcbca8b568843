// Progress bars for work that takes longer the more data there is.
import { h } from './dom.js';
import { link } from './parts.js';
import { size } from './stats/format.js';
import { span } from './words.js';

/**
 * These documents are described in docs/reference/json.md.
 * @typedef {{stage: string, percent?: number, bytes?: number, left_s?: number}} Progress
 * @typedef {{name: string, topology: string, progress?: (Progress & {node: string, addr: string})[]}} Group
 */

const stages = new Map([
  ['saving', 'Saving its data'], ['loading', 'Loading its data'], ['sync-waiting', 'Waiting for a full sync'],
  ['sync-receiving', 'Receiving a full sync'], ['sync-loading', 'Loading a full sync'],
  ['writing-aof', 'Writing its append-only file'], ['moving-slots', 'Moving slots'],
]);

/**
 * bar shows one stage. Without a known total, it has no value and shows the amount so far.
 * @param {Progress} progress
 * @param {import('./model.js').Content} [subject]
 */
export function bar({ stage, percent, bytes, left_s: left }, subject) {
  const title = stages.get(stage) ?? stage;
  const done = percent === undefined ? bytes && `${size(bytes)} so far` : `${percent}%`;
  return h('div.progress', { 'data-progress': stage },
    h('p.line', subject, h('span', title), done ? h('strong', done) : null,
      left ? h('span.dim', `about ${span(1000 * left)} left in this stage`) : null),
    h('div.track', { role: 'progressbar', 'aria-label': title, 'aria-valuenow': percent }, h('span', { '--done': `${percent ?? 100}%` })));
}

/**
 * serverBars shows the servers of a group that are loading, syncing or saving.
 * @param {Group | undefined} g
 * @param {number} most
 */
export function serverBars(g, most) {
  const all = g?.progress ?? [];
  const port = (/** @type {string} */ addr) => g?.topology === 'cluster' && h('span.dim', addr.slice(addr.lastIndexOf(':')));
  return [
    all.slice(0, most).map((p) => bar(p, h('span', link('node', p.node), port(p.addr)))),
    all.length > most && h('p.dim.fine', `And ${all.length - most} more.`),
  ];
}
