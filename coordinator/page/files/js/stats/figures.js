// The current figures of groups, for the overview and for a group's view.
import { get } from '../api.js';
import { h } from '../dom.js';
import { fetched, status } from '../parts.js';
import { may, state } from '../state.js';
import { orDash, percent, quantity, size } from './format.js';

/**
 * These documents are described in docs/reference/json.md.
 * @typedef {'memory_bytes' | 'maxmemory_bytes' | 'keys' | 'clients' | 'commands_per_s' | 'evictions_per_s' | 'hit_rate' | 'lag_bytes'
 *   | 'latency_us'} Field
 * @typedef {Record<Field, number | null>} Figures
 * @typedef {{node: string, addr: string, shard?: number, role?: string, figures: Figures | null, problem?: string}} Server
 * @typedef {{name: string, total: Figures | null, servers: Server[], full_shards?: number[]}} Totals
 */

export const refreshMs = 5000;

/**
 * Returns a function that runs a command.
 * @param {string} command
 * @param {string} [group]
 */
export const reader = (command, group) => async () => (await get(command, group && { group }, AbortSignal.timeout(3 * refreshMs))).json();

/**
 * Shows memory against its limit, in colour if it is nearly full. A cluster is as full as its fullest master.
 * @param {Figures | null | undefined} figures
 * @param {Partial<Totals>} [group] whose total the figures are
 */
export function memory(figures, { servers = [], full_shards: full } = {}) {
  if (!figures?.maxmemory_bytes) return orDash(figures?.memory_bytes, size);
  const all = [figures, ...servers.filter((s) => s.role === 'master').map((s) => s.figures)];
  const share = Math.max(...all.map((f) => (f?.maxmemory_bytes ? Number(f.memory_bytes) / f.maxmemory_bytes : 0)));
  const used = orDash(figures.memory_bytes, size);
  const limit = ` of ${size(figures.maxmemory_bytes)}`;
  const tone = share < 0.98 ? 'warn' : 'bad';
  if (full && Number(figures.memory_bytes) < 0.9 * figures.maxmemory_bytes) { // the total would hide them
    const names = `${full.length === 1 ? 'shard' : 'shards'} ${full.join(', ')}`;
    return h('span', { title: `Full or nearly full: ${names}. All shards together use ${used}${limit}.` },
      status(tone, full.length > 2 ? `${full.length} shards` : names),
      h('span.dim', full.length > 1 ? ' over 90%' : ` at ${percent(share)}`));
  }
  return h('span', { title: `${all.length > 2 ? 'The fullest master uses ' : ''}${percent(share)} of maxmemory` },
    share < 0.9 ? used : status(tone, used), h('span.dim', limit));
}

/** Returns a function that gives a group's memory, keys and load as cells. Each update queries every agent, so a large fleet has fewer. */
export function fleetFigures() {
  const stamp = Math.floor(Date.now() / Math.max(refreshMs, 30 * state.nodes.size));
  return (/** @type {string} */ name) => {
    /** @type {Totals[]} */
    let groups = [];
    const only = may('top') ? '' : name; // a group's token must name its group
    if (may('top', name)) {
      fetched(`top ${only}`, stamp, reader('top', only), (/** @type {{groups: Totals[]}} */ top) => { ({ groups } = top); });
    }
    const group = groups.find((g) => g.name === name);
    const total = group?.total;
    return [memory(total, group), orDash(total?.keys, quantity), orDash(total?.commands_per_s, quantity)];
  };
}
