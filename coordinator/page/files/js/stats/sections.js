// The charts, the figures of each server and the slow log, from the command top.
import { h } from '../dom.js';
import { mastersOf } from '../health.js';
import { address, fetched, link, paged, section, table, time } from '../parts.js';
import { changed, may, state } from '../state.js';
import { sentence } from '../words.js';
import { styleSheet } from './chart.js';
import { memory, reader, refreshMs } from './figures.js';
import { microseconds, orDash, percent, quantity, size } from './format.js';

/**
 * These documents are described in docs/reference/json.md.
 * @typedef {import('./figures.js').Field} Field
 * @typedef {import('./figures.js').Figures} Figures
 * @typedef {Record<Field, (number | null)[]> & {start: string, step_s: number, masters: number[], marks: import('./chart.js').Mark[]}} History
 * @typedef {import('./figures.js').Server} Server
 * @typedef {{at: string, node: string, addr: string, duration_us: number, command: string, arguments?: string[], client?: string,
 *   client_name?: string, proxy?: string, maybe_proxy?: string}} SlowEntry
 * @typedef {import('./figures.js').Totals & {history: History, slow?: SlowEntry[]}} Group
 * @typedef {{field: Field, title: string, column: string, format: (n: number) => string, ceiling: (highest: number) => number}} Metric
 */

await new Promise((resolve) => {
  document.head.append(Object.assign(styleSheet('css/stats.css'), { onload: resolve, onerror: resolve }));
});

/** @param {number} n */
function roundCount(n) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(n, 1)));
  return unit * ([2, 4, 6, 8].find((steps) => steps * unit >= n) ?? 10);
}

/** @param {number} n */
const roundSize = (n) => 2 ** Math.ceil(Math.log2(Math.max(n, 1024)));

/** @type {Metric[]} */
const metrics = [
  { field: 'commands_per_s', title: 'Commands per second', column: 'Cmd/s', format: quantity, ceiling: roundCount },
  { field: 'latency_us', title: 'Latency', column: 'Latency', format: microseconds, ceiling: (n) => roundCount(Math.max(n, 1000)) },
  { field: 'memory_bytes', title: 'Memory', column: 'Memory', format: size, ceiling: roundSize },
  { field: 'keys', title: 'Keys', column: 'Keys', format: quantity, ceiling: roundCount },
  { field: 'clients', title: 'Clients', column: 'Clients', format: quantity, ceiling: roundCount },
  { field: 'hit_rate', title: 'Hit rate', column: 'Hits', format: percent, ceiling: () => 1 },
  { field: 'evictions_per_s', title: 'Evictions per second', column: 'Evict/s', format: quantity, ceiling: roundCount },
  { field: 'lag_bytes', title: 'Replication lag', column: 'Lag', format: size, ceiling: roundSize },
];

/**
 * Returns the current figures of a group, and its sections.
 * @param {string} name
 */
export function statistics(name) {
  /** @type {Group | undefined} */
  let group;
  const stamp = JSON.stringify([Math.floor(Date.now() / refreshMs), mastersOf(state.groups.get(name))]);
  const charts = fetched('top', stamp, reader('top', name), (/** @type {{groups: Group[]}} */ top) => {
    [group] = top.groups;
    return chartGrid(group);
  });
  const total = group?.total ?? null;
  const figures = metrics.map((m) => h('div', { key: m.field }, h('dt', m.title), h('dd', figure(total, m, group))));
  const sections = [
    section('Statistics', h('span.chart-key.dim', h('span.failover', 'failover'), h('span.operation', 'operation')), charts),
    group && section('Servers', null, paged('servers', group.servers, serverTable, 'No server is running.', 20)),
    group && slowLog(group),
  ];
  return { figures, sections };
}

/**
 * @param {Figures | null} figures
 * @param {Metric} metric
 * @param {Group} [group] whose total the figures are
 */
const figure = (figures, { field, format }, group) => (
  field === 'memory_bytes' ? memory(figures, group) : orDash(figures?.[field], format));

/** @param {Group} group */
function chartGrid(group) {
  const { total, history } = group;
  const start = Date.parse(history.start) / 1000;
  const times = history.masters.map((_, i) => start + i * history.step_s);
  const most = Math.max(...history.masters);
  const chart = (/** @type {Metric} */ metric) => {
    const { field, title, format, ceiling } = metric;
    const limits = field === 'memory_bytes' ? history.maxmemory_bytes : times.map(() => null);
    /** @type {import('./chart.js').Chart} */
    const value = { times, values: history[field], limits, marks: history.marks, format, ceiling };
    return h('figure.panel', { key: field, 'data-chart': field },
      h('figcaption', h('span.dim', title), h('strong', figure(total, metric, group))),
      h('stats-chart', { value, role: 'img', 'aria-label': `${title} in the last hour` }));
  };
  return [
    h('div.charts', metrics.map(chart)),
    history.masters.some((n) => n > 0 && n < most) && h('p.dim.fine', `Some totals cover fewer than ${most} masters.`),
  ];
}

/** @param {{node: string, addr: string}} server */
const serverName = ({ node, addr }) => h('span', link('node', node), h('span.dim', addr.slice(addr.lastIndexOf(':'))));

/** @param {Server[]} servers */
const serverTable = (servers) => table(['Server.lead', ...metrics.map((m) => `${m.column}.end`)], servers.map((s) => ({
  key: s.addr,
  'data-server': s.node,
  cells: [
    [h('span.line', serverName(s), s.role && h('span.tag', s.role, s.shard !== undefined && ` ${s.shard}`)), s.problem && h('p.reason', sentence(s.problem))],
    ...metrics.map((metric) => s.figures && figure(s.figures, metric)),
  ],
})));

/**
 * The arguments are data, so they are read only on request, and only with the role for it.
 * @param {Group} group
 */
function slowLog({ name, slow = [] }) {
  const view = /** @type {{argumentsAt?: number}} */ (state.view);
  const onclick = () => {
    view.argumentsAt = view.argumentsAt ? undefined : Date.now();
    changed();
  };
  const beside = may('slowlog', name)
    ? h('button.small', { type: 'button', id: 'slow-arguments', onclick }, view.argumentsAt ? 'Hide arguments' : 'Show arguments')
    : h('span.dim', 'Arguments need the admin role');
  const show = (/** @type {SlowEntry[]} */ entries) => paged('slow', entries, (/** @type {SlowEntry[]} */ some) => slowTable(some, name), 'The slow log is empty.', 5);
  const stamp = `${view.argumentsAt} ${JSON.stringify(slow[0])}`;
  return section('Slow log', slow.length > 0 && beside, view.argumentsAt && slow.length
    ? fetched('slowlog', stamp, reader('slowlog', name), (/** @type {{entries: SlowEntry[]}} */ log) => show(log.entries))
    : show(slow));
}

/**
 * quoted quotes a word with spaces or unusual characters. The API has already quoted a word that is not UTF-8.
 * @param {string} word
 */
const quoted = (word) => (/^[!#-~]+$|^".*\\x.*"$/.test(word) ? word : JSON.stringify(word));

/**
 * origin names an entry's client. A server sees only the proxy, so the clients view has to name the application.
 * @param {SlowEntry} e
 * @param {string} group
 */
function origin({ client, client_name: name, proxy, maybe_proxy: maybe }, group) {
  const clients = h('a', { href: address('clients', group) }, 'busiest clients');
  if (proxy) return [`through proxy ${proxy}; see the `, clients];
  return [`from ${client}`, name && ` (${name})`, maybe && [`, or through proxy ${maybe}; see the `, clients]];
}

/**
 * @param {SlowEntry[]} entries
 * @param {string} group
 */
function slowTable(entries, group) {
  return table(['Command.lead', 'Server.tight', 'Time.tight', 'Duration.end'], entries.map((e) => ({
    'data-slow': e.command,
    cells: [[h('code', [e.command, ...e.arguments ?? []].map(quoted).join(' ')), e.client && h('p.reason', origin(e, group))],
      serverName(e), time(e.at), `${(e.duration_us / 1000).toFixed(1)} ms`],
  })));
}
