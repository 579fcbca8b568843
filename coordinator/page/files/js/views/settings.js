// The spec, and how it came to be.
import { get } from '../api.js';
import { h } from '../dom.js';
import { fetched, heading, paged, section, time } from '../parts.js';
import { newestEvent } from './events.js';

export function settingsView() {
  const spec = async () => (await get('spec/show', { output: 'table' })).text();
  const history = async () => (await (await get('spec/history')).json()).revisions.reverse();
  const revisions = (some) => h('ul.list.panel', some.map((r) => h('li', { key: r.revision },
    h('p.line', h('span.name', `Revision ${r.revision}`), h('span.dim', time(r.at))), h('p', r.summary), r.by && h('p.dim.fine', `${r.verb}, by ${r.by}`))));
  return [
    heading('Settings'),
    h('p.verdict', 'To change settings, edit the spec file and run ', h('code', 'redfleet apply'), '.'),
    h('div.columns',
      h('div', section('Spec', null, fetched('spec', newestEvent(), spec, (text) => h('pre.spec.panel', text)))),
      h('div', section('History', null, fetched('history', newestEvent(), history, (all) => paged('history', all, revisions, 'No revisions.', 10))))),
  ];
}
