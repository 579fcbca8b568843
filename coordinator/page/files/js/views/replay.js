// One failover on one time line. The coordinator draws it; as an image it can run nothing.
import { get } from '../api.js';
import { h } from '../dom.js';
import { fetched, heading, link, paged, section } from '../parts.js';
import { now, state } from '../state.js';
import { utcOffset } from '../words.js';
import { eventList, failoversOf } from './events.js';

// What the sentinels and proxies saw is told for a while after the failover. Discarded writes can be reported much later.
const lateNews = 60_000;

let image;

export function replayView(group, event) {
  const e = state.events.get(event);
  const query = { group, ...(event && { event }), 'utc-offset': utcOffset(e?.at ?? now()) };
  const read = async () => {
    const svg = await (await get('replay', { ...query, output: 'svg' })).blob();
    URL.revokeObjectURL(image);
    image = URL.createObjectURL(new Blob([svg], { type: 'image/svg+xml' }));
    return image;
  };
  const recent = e && now() - Date.parse(e.at) < lateNews;
  const stamp = state.events.all().find((other) => other.group === group && (recent || other.severity === 'critical'))?.id ?? '';
  const told = async () => (await get('replay', { ...query, output: 'table' })).text();
  return [
    heading(['Failover of ', link('group', group)]),
    h('div.columns.replayed',
      h('div', section('Replay', null, fetched('image', stamp, read, (src) => h('img.picture.panel', { src, alt: 'Failover timeline; a text version follows' })))),
      h('div',
        section('Failovers', null, paged('failovers', failoversOf(group), (some) => eventList(some, group, event), 'No recent failovers.', 6)),
        h('details', h('summary', 'Text version'), fetched('words', stamp, told, (text) => h('pre.spec.panel', text))))),
  ];
}
