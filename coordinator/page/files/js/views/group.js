// One group: its verdict, its topology, its machines, and what happened to it.
import { moveMaster, restart, unavailable } from '../actions.js';
import { failedChecks } from '../advice.js';
import { alertList, unhealthyNote } from '../alerts.js';
import { h } from '../dom.js';
import { groupTone, groupsOf, nodeTone, nodesOf, sickFirst, underWay } from '../health.js';
import { address, ago, empty, facts, heading, paged, section, status } from '../parts.js';
import { awayNote, placeOf } from '../preference.js';
import { serverBars } from '../progress.js';
import { may, state } from '../state.js';
import { day, localTimes } from '../words.js';
import { eventList, failoversOf, recentEvents } from './events.js';
import { nodeTable } from './nodes.js';
import { operationList } from './operations.js';
import { outages } from './outages.js';
import { statistics } from './stats.js';
import { topology } from './topology.js';

export function groupView(name) {
  const g = state.groups.get(name);
  if (!g) return [heading(name), empty('This group does not exist, or your token has no access to it.')];
  const about = (e) => groupsOf(e).includes(name);
  const running = state.operations.all().filter((o) => underWay(o) && o.groups.includes(name));
  const failovers = failoversOf(name);
  const nodes = sickFirst(nodesOf(g).map((node) => state.nodes.get(node)).filter(Boolean), nodeTone);
  const buttons = [moveMaster(g), restart(g)];
  const stats = statistics(name);
  return [
    heading(name, h('span.pill', { class: groupTone(g), 'data-state': g.state }, status(groupTone(g), g.state)),
      h('div.actions', may('clients', name) && h('a.button', { id: 'clients', href: address('clients', name) }, 'Busiest clients'),
        h('a.button', { href: address('connect', name) }, 'Connect'), buttons)),
    h('div.verdict', h('p', localTimes(g.reason)), unhealthyNote(g)),
    g.interrupted && h('p.verdict', { 'data-interrupted': true }, status('warn', `The last ${g.interrupted.kind} was interrupted.`),
      ' The group may have only part of the data. To keep it and dismiss this warning, run ', h('code', `redfleet operations abort ${g.interrupted.id}`)),
    awayNote(g),
    unavailable(buttons),
    g.progress && h('div.work.panel', serverBars(g, 6)),
    stats.figures,
    h('div.columns',
      h('div',
        alertList(name),
        section('Topology', h('span.dim', [g.topology, g.spec?.engine].filter(Boolean).join(' · ')), topology(g)),
        failedChecks(g.failed, name),
        stats.sections,
        section('Nodes', null, paged('nodes', nodes, (some) => nodeTable(some, name), 'No node has reported.', 20)),
        g.spec && section('Settings', null, facts(settings(g.spec).filter(([key]) => key !== 'name')))),
      h('div',
        running.length > 0 && section('In progress', null, operationList(running)),
        outages(g),
        section('Details', null, facts(details(g))),
        g.backup && section('Backups', [g.backup.late && status('bad', 'late'), h('a', { href: address('backups', name) }, 'All backups')], facts(backups(g.backup))),
        failovers.length > 0 && section('Failovers', null, paged('failovers', failovers, (some) => eventList(some, name), '', 3)),
        recentEvents((e) => about(e) && e.kind !== 'failover' && e.code !== 'group-health', name))),
  ];
}

function details({ evicting, site, preferred_master: preference, adopted, tls, users, certificates = [], credentials_version: version }) {
  const next = certificates.find((c) => !c.expired);
  return [
    ['memory', evicting && 'evicting keys to stay within maxmemory'],
    ['site', site && `${site.state} in epoch ${site.epoch}; ${site.other_servers_reached} of the other site's ${site.other_servers} servers are reachable`],
    ['preferred master', preference && placeOf(preference)],
    ['adopted', adopted && `${adopted.moved} of ${adopted.of} instances run under redfleet's units`],
    ['credentials', version ? `version ${version}` : 'none yet'],
    ['users', users?.join(', ')],
    ['tls', tls && `${tls.stage}, port ${tls.port}`],
    ['next certificate to expire', next && status(next.soon ? 'warn' : 'good', `${next.name || next.of}, on ${day(next.ends)}`)],
  ];
}

function backups(b) {
  return [
    ['last backup', ago(b.last?.at)],
    ['last verified backup', ago(b.proven?.at)],
    ['backup log', b.log_followed ? 'recording' : b.log_until && h('span', 'stopped ', ago(b.log_until))],
    ['stored backups', String(b.count)],
    ['error', b.error && status('bad', b.error)],
  ];
}

/** settings are the values of a spec by their keys in the file, as sentinel.down_after. */
function settings(table, prefix = '') {
  return Object.entries(table).flatMap(([key, value]) => {
    if (Array.isArray(value) && value.some((item) => item?.constructor === Object)) {
      return value.flatMap(({ name, ...rest }, i) => settings(rest, `${prefix}${key}.${name ?? i}.`));
    }
    if (Array.isArray(value)) return [[prefix + key, value.join(', ') || '""']];
    return value?.constructor === Object ? settings(value, `${prefix}${key}.`) : [[prefix + key, String(value ?? '')]];
  });
}
