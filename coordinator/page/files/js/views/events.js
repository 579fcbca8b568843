// What happened, the newest first.
import { h } from '../dom.js';
import { groupsOf } from '../health.js';
import { address, empty, filter, filtered, heading, link, links, paged, section, time } from '../parts.js';
import { changed, state } from '../state.js';
import { localTimes } from '../words.js';

// What sentinels and agents saw is many lines for each failover, and its replay is made of them.
const sighting = (e) => e.kind === 'sentinel' || e.kind === 'trace';

// This event keeps its old text in Consul, because older agents match on it.
const what = (e) => (e.code === 'switchover-requested' ? 'switchover requested' : e.what);

let withSentinels = true;

/** eventsView shows those of all groups, or of one. */
export function eventsView(group) {
  const chosen = state.events.all().filter((e) => (withSentinels || !sighting(e)) && (!group || groupsOf(e).includes(group)));
  const onchange = (e) => {
    withSentinels = e.target.checked;
    changed();
  };
  return [
    heading(group ? `Events for ${group}` : 'Events',
      h('div.actions', h('label.check', h('input', { id: 'sentinels', type: 'checkbox', checked: withSentinels, onchange }), 'Sentinel and trace events'), filter('events'))),
    paged('events', filtered(chosen, (e) => [what(e), e.why, e.who, e.node, e.group, e.kind]), (some) => eventList(some, group), 'No events yet.'),
  ];
}

export function recentEvents(about, group) {
  const all = state.events.all().filter((e) => !sighting(e) && about(e));
  // A lost node changes the health of many groups, whose events must not displace its own.
  const older = new Set(all.filter((e) => e.code === 'group-health').slice(2));
  const events = all.filter((e) => !older.has(e)).slice(0, 6);
  return section('Recent events', h('a', { href: group ? address('events', group) : address('events') }, 'All events'),
    events.length ? eventList(events, group) : empty('No recent events.'));
}

/** eventList leaves out the name of the group whose view it is in. */
export const eventList = (events, group, current) => h('ul.events.panel', events.map((e) => h('li', { key: e.id, 'data-kind': e.kind, 'data-code': e.code, 'aria-current': e.id === current && 'true' },
  time(e.at),
  h('p.where', !group && e.group && h('span', links('group', groupsOf(e), 2)), e.node && link('node', e.node), e.who !== `agent ${e.node}` && h('span.dim', e.who)),
  h('div.what', h('p', what(e), e.kind === 'failover' && [' ', h('a.replay', { href: address('replay', e.group, e.id) }, 'Replay')]),
    e.why && h('p.dim.why', { title: localTimes(e.why) }, localTimes(e.why))))));

export const failoversOf = (group) => state.events.all().filter((e) => e.kind === 'failover' && e.group === group);

/** newestEvent changes when a verb or a daemon did something, so that documents are read again. */
export const newestEvent = () => state.events.all().find((e) => !sighting(e))?.id ?? '';
