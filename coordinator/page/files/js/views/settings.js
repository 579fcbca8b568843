// The spec, and how it came to be.
import { get } from '../api.js';
import { h } from '../dom.js';
import { fetched, heading, paged, section, time } from '../parts.js';
import { count } from '../words.js';
import { newestEvent } from './events.js';

/** changes shows the old and new values of a revision, or its summary if they are no longer known. */
function changes(r) {
  if (!r.changes) return h('p', r.summary);
  const line = (c) => h('p', { 'data-change': c.key }, `${c.group} `, c.key ? [h('code', c.key), `: ${c.from} → ${c.to}`] : c.to);
  return [r.changes.map(line), r.more_changes > 0 && h('p.dim', `and ${count(r.more_changes, 'more change')}`)];
}

export function settingsView() {
  const spec = async () => (await get('spec/show', { output: 'table' })).text();
  const history = async () => (await (await get('spec/history')).json()).revisions.reverse();
  const revisions = (some) => h('ul.list.panel', some.map((r) => h('li', { key: r.revision },
    h('p.line', h('span.name', `Revision ${r.revision}`), h('span.dim', time(r.at))),
    changes(r), r.by && h('p.dim.fine', `${r.verb}, by ${r.by}`))));
  return [
    heading('Settings'),
    h('p.verdict', 'To change settings, edit the spec file and run ', h('code', 'redfleet apply'), '.'),
    h('div.columns',
      h('div', section('Spec', null, fetched('spec', newestEvent(), spec, (text) => h('pre.spec.panel', text)))),
      h('div', section('History', null, fetched('history', newestEvent(), history, (all) => paged('history', all, revisions, 'No revisions.', 10))))),
  ];
}
