// Who did what.
import { get } from '../api.js';
import { h } from '../dom.js';
import { fetched, filter, filtered, heading, paged, table, time } from '../parts.js';
import { newestEvent } from './events.js';

const via = (a) => (a.via === 'page' ? 'web UI' : a.via);

const command = (a) => [a.verb, ...a.args].join(' ');

export function auditView() {
  const read = async () => (await (await get('audit')).json()).entries.reverse();
  const show = (all) => paged('audit', filtered(all, (a) => [command(a), a.who, a.accessor, a.from, via(a), a.groups, a.operations, a.plan]), entries, 'No audit entries yet.');
  return [heading('Audit log', filter('entries')), fetched('audit', newestEvent(), read, show)];
}

function details(a) {
  const made = [a.plan && `plan ${a.plan}`, ...a.operations.map((id) => `operation ${id}`)].filter(Boolean).join(' · ');
  return [...(a.changes ?? []), made].map((line) => line && h('p.reason', line));
}

const entries = (some) => table(['Time.tight', 'Command.lead', 'User', 'Source', 'Via.tight'], some.map((a) => ({
  key: a.id, 'data-audit': a.verb, cells: [time(a.at), [h('code', command(a)), details(a)], h('span', { title: a.accessor }, a.who), h('span.addr', a.from), via(a)],
})));
