// The whole fleet: sums, and its groups with the sick ones first.
import { failedChecks } from '../advice.js';
import { alertList, unhealthyNote } from '../alerts.js';
import { h } from '../dom.js';
import { byTone, groupTone, mastersOf, nodeHealth, nodeTone, nodesOf, replicasOf, shardsOf, sick, underWay } from '../health.js';
import { address, filter, filtered, heading, link, links, paged, section, status, table, time } from '../parts.js';
import { placeOf } from '../preference.js';
import { serverBars } from '../progress.js';
import { replacement } from '../replacement.js';
import { now, state } from '../state.js';
import { fleetFigures } from '../stats/figures.js';
import { bytes, count, localTimes, number, sentence, span } from '../words.js';
import { recentEvents } from './events.js';
import { operationList } from './operations.js';

export function fleetView() {
  const groups = byTone(state.groups.all(), groupTone);
  const nodes = byTone(state.nodes.all(), nodeTone);
  const running = state.operations.all().filter(underWay);
  const unwell = [...nodes.bad, ...nodes.warn];
  const listed = filtered(Object.values(groups).flat(), (g) => [g.name, g.state, g.topology, nodesOf(g)]);
  return [
    heading(headline(groups, unwell)),
    h('div.sums.panel',
      sum('Groups', groups, { bad: 'down', warn: 'degraded', busy: 'starting', good: 'serving' }),
      sum('Nodes', nodes, { bad: 'failing', warn: 'with an instance down', idle: 'drained', good: 'ok' }),
      lastFailover()),
    h('div.columns',
      h('div',
        alertList(),
        failedChecks(state.fleet.failed),
        section('Groups', filter('groups'), paged('groups', listed, groupTable, 'No groups yet. Create one with redfleet apply FILE.'))),
      h('div',
        unwell.length > 0 && section('Unhealthy nodes', more('nodes', unwell), h('ul.list.panel', unwell.slice(0, few).map(sickNode))),
        running.length > 0 && section('In progress', more('operations', running), operationList(running.slice(0, few))),
        state.fleet.consul_summary && section('Consul', null, h('ul.list.panel', { 'data-consul': '' },
          h('li', sentence(state.fleet.consul_summary)))),
        recentEvents(() => true))),
  ];
}

const few = 4;

const more = (view, things) => things.length > few && h('a', { href: address(view) }, `All ${number(things.length)}`);

function headline(groups, unwell) {
  const all = state.groups.size;
  const some = (list, one, many) => (all === 1 ? `${list[0].name} ${one}` : `${number(list.length)} of ${count(all, 'group')} ${list.length === 1 ? one : many}`);
  if (groups.bad.length) return some(groups.bad, 'is down', 'are down');
  if (groups.warn.length) return some(groups.warn, 'is degraded', 'are degraded');
  if (groups.busy.length) return some(groups.busy, 'is starting', 'are starting');
  if (!all) return 'No groups';
  const serves = all === 1 ? `${groups.good[0].name} is serving` : `All ${number(all)} groups are serving`;
  const alerts = state.fleet.alerts?.length;
  if (alerts && !unwell.length) return `${serves}; ${count(alerts, 'alert is', 'alerts are')} firing`;
  return unwell.length ? `${serves}; ${count(unwell.length, 'node needs', 'nodes need')} attention` : serves;
}

function sum(title, sorted, words) {
  const shares = Object.entries(words).map(([tone, word]) => ({ tone, word, n: sorted[tone].length })).filter((s) => s.n);
  const total = shares.reduce((all, s) => all + s.n, 0);
  return h('div.sum', { 'data-sum': title },
    h('p', h('span.figure', number(total)), h('span.dim', (total === 1 ? title.slice(0, -1) : title).toLowerCase())),
    h('div.meter', { 'aria-hidden': 'true' }, shares.map((s) => h('span', { key: s.tone, class: s.tone, '--share': s.n }))),
    h('p.legend', shares.map((s) => status(s.tone, `${number(s.n)} ${s.word}`))));
}

function lastFailover() {
  const e = state.events.all().find((event) => event.kind === 'failover');
  return h('div.sum.last',
    h('p', h('span.figure', e ? span(now() - Date.parse(e.at)) : 'No'), h('span.dim', e ? 'since the last failover' : 'recent failovers')),
    e && h('p.legend', h('span', link('group', e.group), `: ${e.what}`), h('a.replay', { href: address('replay', e.group, e.id) }, 'Replay')));
}

const sickNode = (n) => h('li', { key: n.name }, h('p.line', link('node', n.name), status(nodeHealth(n).tone, nodeHealth(n).word)),
  h('p.dim', sentence(n.problem), n.offline_since && [' Offline since ', time(n.offline_since), '.']), replacement(n));

function groupTable(groups) {
  const figuresOf = fleetFigures();
  return table(['Group.lead', 'State.state', 'Master', 'Replicas', 'Sentinels', 'Memory.end', 'Keys.end', 'Cmd/s.end', 'Lag.end'],
    groups.map((g) => groupRow(g, figuresOf(g.name))));
}

function groupRow(g, figures) {
  const tone = groupTone(g);
  const replicas = replicasOf(g);
  const lag = Math.max(0, ...replicas.map((r) => r.lag_bytes));
  const share = (well, all) => all > 0 && (well < all ? status(tone === 'busy' ? tone : 'warn', `${well} of ${all}`) : `${well} of ${all}`);
  const master = g.topology === 'cluster' ? [share(mastersOf(g).length, shardsOf(g).length), ' shards'] : links('node', mastersOf(g).map((m) => m.node));
  const away = g.preferred_master?.away && [' ', h('span.tag', { 'data-away': true }, `away from ${placeOf(g.preferred_master)}`)];
  return {
    key: g.name, 'data-group': g.name, 'data-state': g.state, class: sick(tone) && tone,
    cells: [
      [link('group', g.name), tone !== 'good' && h('p.reason', localTimes(g.reason)), unhealthyNote(g),
        g.progress && h('div.reason', serverBars(g, 1))],
      status(tone, g.state),
      g.master || g.topology === 'cluster' ? [master, away] : h('span.dim', g.state === 'degraded' ? 'unknown' : 'none'),
      share(replicas.filter((r) => r.link === 'up').length, replicas.length),
      share(g.sentinels.filter((s) => s.ok).length, g.sentinels.length),
      ...figures,
      (lag > 0 || replicas.some((r) => r.link === 'up')) && bytes(lag),
    ],
  };
}
