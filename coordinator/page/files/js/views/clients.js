// The busiest clients and hottest keys of a group. A sample slows the servers briefly, so it is repeated only on request.
import { get } from '../api.js';
import { h } from '../dom.js';
import { model } from '../model.js';
import { empty, fetched, heading, link, mark, paged, section, table, time } from '../parts.js';
import { askForProof } from '../reasons.js';
import { changed, may, state } from '../state.js';
import { orDash, percent, quantity, size } from '../stats/format.js';
import { count, number, sentence } from '../words.js';

/**
 * These documents are described in docs/reference/json.md.
 * @typedef {{address: string, name?: string, user?: string, proxy?: string, maybe_proxy?: string, connections: number,
 *   commands_per_s: number, bytes_in_per_s: number, bytes_out_per_s: number | null, time_share: number | null,
 *   main_commands?: {command: string, per_s: number}[], buffered_bytes: number, top_by?: string[], unmeasured?: boolean}} Client
 * @typedef {{key: string, db: number, shard?: number, commands_per_s: number}} Key
 * @typedef {{proxy?: string, server?: string, problem: string, connections_only?: boolean}} Missing
 * @typedef {{at: string, clients: Client[], omitted: number, keys: Key[], missing?: Missing[]}} ClientList
 */

/**
 * @typedef {{name: string, column: string, title: string, of: (c: Client) => number | null, format: (n: number) => string,
 *   unit?: string}} Measure
 */

/** @param {string} group */
export function clientsView(group) {
  const title = ['Clients of ', link('group', group)];
  if (!may('clients', group)) return [heading(title), empty(model.self.needs_proof ? askForProof : 'Client and key names need the admin role.')];
  const view = /** @type {{samples?: number, sampling?: boolean}} */ (state.view);
  const read = async () => {
    view.sampling = true;
    try {
      return await (await get('clients', { group, count: 100 }, AbortSignal.timeout(30_000))).json();
    } finally {
      view.sampling = false;
    }
  };
  const onclick = () => {
    if (!view.sampling) view.samples = (view.samples ?? 0) + 1;
    changed();
  };
  const content = fetched('clients', String(view.samples), read, sample);
  const button = h('button', { type: 'button', id: 'sample', 'aria-disabled': view.sampling && 'true', onclick }, view.sampling ? 'Sampling…' : 'Sample again');
  return [heading(title, h('div.actions', button)), content];
}

/** @param {Client} c */
const traffic = (c) => c.bytes_in_per_s + (c.bytes_out_per_s ?? 0);

/**
 * The measures by which clients are ranked, with the names that top_by uses. A value is null if it was not measured.
 * @type {Measure[]}
 */
const measures = [
  { name: 'time', column: 'Time', title: 'Most server time', of: (c) => c.time_share ?? null, format: percent },
  { name: 'commands', column: 'Cmd/s', title: 'Most commands', of: (c) => (c.unmeasured ? null : c.commands_per_s), format: quantity, unit: '/s' },
  { name: 'bytes', column: 'Bytes/s', title: 'Most traffic', of: (c) => (c.unmeasured ? null : traffic(c)), format: size, unit: '/s' },
  { name: 'connections', column: 'Connections', title: 'Most connections', of: (c) => c.connections, format: number },
  { name: 'buffered', column: 'Buffered', title: 'Most unread replies', of: (c) => c.buffered_bytes, format: size },
];

/** @param {ClientList} list */
function sample({ at, clients, omitted, keys, missing = [] }) {
  const view = /** @type {{sort?: string, pages?: object}} */ (state.view);
  const by = measures.find((m) => m.name === view.sort) ?? measures.find((m) => clients.some(m.of)) ?? measures[0];
  const sorted = [...clients].sort((a, b) => (by.of(b) ?? -1) - (by.of(a) ?? -1));
  /** @param {Measure} m */
  const sorts = (m) => ({ type: 'button', 'data-sort': m.name, 'aria-pressed': String(m === by), onclick: () => {
    Object.assign(view, { sort: m.name, pages: {} });
    changed();
  } });
  const show = (/** @type {Client[]} */ some) => clientTable(some, sorts);
  return [
    missing.map(missingNote),
    clients.length > 0 && h('div.leaders', measures.map((m) => h('button.panel', sorts(m), leader(m, clients)))),
    section('Busiest clients', h('span.dim', 'Sampled at ', time(at)), paged('clients', sorted, show, 'No clients were seen.', 10),
      clients.length > 0 && h('p.dim.fine', "Time is a client's estimated share of the servers' time.",
        omitted > 0 && ` ${count(omitted, 'less busy client is', 'less busy clients are')} not listed.`)),
    section('Hottest keys', null, paged('keys', keys, keyTable, 'No key stands out in the sample.', 10)),
  ];
}

/** @param {Missing} m */
function missingNote({ proxy, server, problem, connections_only: partial }) {
  const source = proxy ? `proxy ${proxy}` : `server ${server}`;
  const what = partial ? `Only the connections of ${source} are known` : `The clients of ${source} are missing`;
  return h('p.note.warn.spaced', { 'data-missing': proxy ?? server }, mark('warn'), h('span', sentence(`${what}: ${problem}`)));
}

/**
 * leader names the top client by one measure.
 * @param {Measure} m
 * @param {Client[]} clients
 */
function leader(m, clients) {
  const top = clients.find((c) => c.top_by?.includes(m.name));
  return [h('span.dim.fine', m.title), h('span.figure', orDash(top && m.of(top), m.format), top && m.unit),
    top && h('span.name', top.name || top.address),
    top && m.name === 'time' && h('code.dim', top.main_commands?.[0]?.command)];
}

/** @param {Client} c */
function via({ proxy, maybe_proxy: maybe }) {
  if (proxy) return `proxy ${proxy}`;
  return maybe ? `direct or proxy ${maybe}` : 'direct';
}

/**
 * @param {Client[]} clients
 * @param {(m: Measure) => object} sorts returns the attributes of a button that sorts by m
 */
function clientTable(clients, sorts) {
  const header = (/** @type {string} */ title) => {
    const m = measures.find(({ column }) => column === title);
    return m ? h('button.sort', sorts(m), title) : title;
  };
  return table(['Client.lead', 'Commands.wide', ...measures.map((m) => `${m.column}.end`)], clients.map((c) => ({
    'data-client': c.name ?? '',
    cells: [
      [c.name && [h('span.name', c.name), ' '], h('code', c.address), h('p.reason', via(c), c.user && `, user ${c.user}`)],
      c.main_commands?.map((m, i) => [i > 0 && ', ', h('code', m.command), h('span.dim', `\u00a0${quantity(m.per_s)}/s`)]),
      ...measures.map((m) => orDash(m.of(c), m.format)),
    ],
  })), header);
}

/** @param {Key[]} keys */
function keyTable(keys) {
  const sharded = keys.some((k) => k.shard !== undefined);
  return table(['Key.lead', sharded ? 'Shard.end' : 'Database.end', 'Cmd/s.end'], keys.map((k) => ({
    'data-hot-key': k.key,
    cells: [h('code', k.key), orDash(sharded ? k.shard : k.db, String), quantity(k.commands_per_s)],
  })));
}
