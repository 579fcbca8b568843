// One failover on one time line. The coordinator draws it; as an image it can run nothing.
import { get } from '../api.js';
import { h } from '../dom.js';
import { fetched, heading, link, time } from '../parts.js';
import { now, state } from '../state.js';

// What the sentinels and proxies saw is told for a while after the failover.
const lateNews = 60_000;

let image;

export function replayView(group, event) {
  const e = state.events.get(event);
  const read = async () => {
    const svg = await (await get('replay', { group, ...(event && { event }), output: 'svg' })).blob();
    URL.revokeObjectURL(image);
    image = URL.createObjectURL(new Blob([svg], { type: 'image/svg+xml' }));
    return image;
  };
  const stamp = e && now() - Date.parse(e.at) < lateNews ? state.events.all()[0].id : '';
  const told = async () => (await get('replay', { group, ...(event && { event }), output: 'table' })).text();
  return [
    heading('Replay of a failover'),
    h('p.verdict', link('group', group), e && [' at ', time(e.at), `: ${e.what}`]),
    fetched('image', stamp, read, (src) => [
      h('div.picture.panel', { tabindex: 0 }, h('img', { src, alt: `The time line of this failover of ${group}; the same in words follows` })),
      h('details', h('summary', 'In words'), fetched('words', stamp, told, (text) => h('pre.spec.panel', text))),
    ]),
  ];
}
