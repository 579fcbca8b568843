// The busiest clients and hottest keys of a group. A sample slows the servers briefly, so it is repeated only on request.
import { get } from '../api.js';
import { h } from '../dom.js';
import { empty, fetched, heading, link, mark, paged, section, table, time } from '../parts.js';
import { changed, may, state } from '../state.js';
import { orDash, quantity, size } from '../stats/format.js';
import { number, sentence } from '../words.js';

/**
 * These documents are described in docs/reference/json.md.
 * @typedef {{address: string, name?: string, user?: string, proxy?: string, maybe_proxy?: string, connections: number,
 *   commands_per_s: number, bytes_in_per_s: number, bytes_out_per_s: number | null}} Client
 * @typedef {{key: string, db: number, commands_per_s: number}} Key
 * @typedef {{proxy?: string, server?: string, problem: string}} Missing
 * @typedef {{at: string, clients: Client[], omitted: number, keys: Key[], missing?: Missing[]}} ClientList
 */

/** @param {string} group */
export function clientsView(group) {
  const title = ['Clients of ', link('group', group)];
  if (!may('clients', group)) return [heading(title), empty('Client and key names need the admin role.')];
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

/** @param {ClientList} list */
const sample = ({ at, clients, omitted, keys, missing = [] }) => [
  missing.map((m) => h('p.note.warn.spaced', { 'data-missing': m.proxy ?? m.server }, mark('warn'),
    h('span', sentence(`The clients of ${m.proxy ? `proxy ${m.proxy}` : `server ${m.server}`} are missing: ${m.problem}`)))),
  section('Busiest clients', h('span.dim', 'Sampled at ', time(at)), paged('clients', clients, clientTable, 'No clients were seen.', 10),
    omitted > 0 && h('p.dim.fine', `And ${number(omitted)} more.`)),
  section('Hottest keys', null, paged('keys', keys, keyTable, 'No key stands out in the sample.', 10)),
];

/** @param {Client} c */
function via({ proxy, maybe_proxy: maybe }) {
  if (proxy) return `proxy ${proxy}`;
  return maybe ? `direct or proxy ${maybe}` : 'direct';
}

/** @param {Client[]} clients */
const clientTable = (clients) => table(['Client.lead', 'User.wide', 'Via', 'Connections.end', 'Cmd/s.end', 'In/s.end', 'Out/s.end'], clients.map((c) => ({
  'data-client': c.name ?? '',
  cells: [[h('code', c.address), c.name && [' ', h('span.name', c.name)]], c.user, via(c), number(c.connections),
    quantity(c.commands_per_s), size(c.bytes_in_per_s), orDash(c.bytes_out_per_s, size)],
})));

/** @param {Key[]} keys */
const keyTable = (keys) => table(['Key.lead', 'Database.end', 'Cmd/s.end'], keys.map((k) => ({
  'data-hot-key': k.key,
  cells: [h('code', k.key), String(k.db), quantity(k.commands_per_s)],
})));
