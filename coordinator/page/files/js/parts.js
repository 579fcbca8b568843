// What several views are made of.
import { h } from './dom.js';
import { state, now, changed } from './state.js';
import { clock, fullTime, known, localTimes, number, sentence, span } from './words.js';

// Each tone has a shape of its own, for those who do not tell the colours apart.
const shapes = {
  good: 'M6 2a4 4 0 1 0 0 8 4 4 0 0 0 0-8Z',
  warn: 'M6 .8 11.7 11H.3Z',
  bad: 'M2.6.8 6 4.2 9.4.8l1.8 1.8L7.8 6l3.4 3.4-1.8 1.8L6 7.8l-3.4 3.4L.8 9.4 4.2 6 .8 2.6Z',
  busy: 'M6 1a5 5 0 1 0 0 10A5 5 0 0 0 6 1Zm0 1.5v7a3.5 3.5 0 0 1 0-7Z',
  idle: 'M2 1.5h3v9H2ZM7 1.5h3v9H7Z',
};

export const mark = (tone) => h('svg.mark', { class: tone, viewBox: '0 0 12 12', 'aria-hidden': 'true' }, h('path', { d: shapes[tone] }));

export const status = (tone, word) => h('span.status', { class: tone }, mark(tone), word);

export const address = (...words) => `#/${words.map(encodeURIComponent).join('/')}`;

/** link leads to a group or a node, where the picture has it. */
export const link = (kind, name) => (state[`${kind}s`].has(name) ? h('a.name', { href: address(kind, name) }, name) : h('span.name', name));

export function links(kind, names, most = 4) {
  const shown = names.slice(0, most).map((name, i) => [i > 0 && ', ', link(kind, name)]);
  return [shown, names.length > most && h('span.dim', ` +${number(names.length - most)}`)];
}

export const ago = (at) => (known(at) ? h('time', { datetime: at, title: fullTime(at) }, `${span(now() - Date.parse(at))} ago`) : h('span.dim', 'never'));

export const time = (at) => known(at) && h('time', { datetime: at, title: fullTime(at) }, clock(at, now()));

export const heading = (title, ...beside) => h('div.heading', h('h1', { tabindex: -1 }, title), beside);

export const section = (title, beside, ...content) => h('section', { key: title, 'aria-label': title }, h('div.caption', h('h2', title), beside), content);

export const empty = (text) => h('p.empty', text);

export const failure = (error) => h('p.note.bad', { role: 'alert' }, mark('bad'), h('span', sentence(error.message), ' ', sentence(error.advice)));

/** table takes its columns as 'Title' or 'Title.class'. On a phone its rows fold, and each cell says its title. */
export function table(columns, rows, header = (title) => title) {
  const parsed = columns.map((c) => c.split('.'));
  return h('table.panel',
    h('thead', h('tr', parsed.map(([title, kind]) => h('th', { scope: 'col', class: kind }, header(title))))),
    h('tbody', rows.map(({ cells, ...props }) => h('tr', props,
      cells.map((cell, i) => h('td', { class: parsed[i][1], 'data-title': parsed[i][0] }, cell))))));
}

export const facts = (pairs) => h('dl.facts.panel', pairs.filter(([, value]) => value).map(([name, value]) => h('div', { key: name }, h('dt', name), h('dd', value))));

export function filter(what) {
  const oninput = (e) => {
    Object.assign(state.view, { filter: e.target.value, pages: {} });
    changed();
  };
  return h('label.filter', h('input', { id: 'filter', type: 'search', placeholder: `Filter ${what}`, 'aria-label': `Filter ${what}`,
    autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', value: state.view.filter ?? '', oninput }), h('kbd', { 'aria-hidden': 'true' }, '/'));
}

/** filtered keeps the things among whose words is each one that was typed. */
export function filtered(things, wordsOf) {
  const wanted = (state.view.filter ?? '').toLowerCase().split(/\s+/).filter(Boolean);
  if (!wanted.length) return things;
  return things.filter((thing) => {
    const text = wordsOf(thing).flat().join(' ').toLowerCase();
    return wanted.every((word) => text.includes(word));
  });
}

/** paged draws one page of a list, so that the document is as small for 10,000 things as for 50. */
export function paged(name, things, show, none, size = 50) {
  if (!things.length) return empty(state.view.filter?.trim() ? 'Nothing matches the filter.' : none);
  const pages = (state.view.pages ??= {});
  const last = Math.ceil(things.length / size) - 1;
  const page = Math.min(pages[name] ?? 0, last);
  const turn = (label, to) => {
    const off = to < 0 || to > last; // not `disabled`, which would lose the focus
    const onclick = () => {
      if (!off) pages[name] = to;
      changed();
    };
    return h('button', { type: 'button', 'aria-disabled': off && 'true', onclick }, label);
  };
  const shown = things.slice(page * size, (page + 1) * size);
  return [show(shown), last > 0 && h('div.pager', h('span', `${number(page * size + 1)}–${number(page * size + shown.length)} of ${number(things.length)}`),
    turn('Previous', page - 1), turn('Next', page + 1))];
}

/** fetched shows a document that the stream does not carry. It is read when the view opens, and again when stamp changes. */
export function fetched(name, stamp, read, show) {
  const doc = ((state.view.documents ??= {})[name] ??= {});
  const due = doc.stamp !== stamp || (doc.error && !(doc.error.status >= 400 && doc.error.status < 429) && Date.now() - doc.at > 5000);
  if (due && !doc.reading) {
    Object.assign(doc, { stamp, reading: true });
    read().then((value) => ({ value, error: null }), (error) => ({ error })).then((result) => {
      Object.assign(doc, result, { reading: false, at: Date.now() });
      changed();
    });
  }
  const outage = doc.error && !(doc.error.status >= 400 && doc.error.status < 500);
  if (doc.error) return [failure(doc.error), outage && doc.value !== undefined && show(doc.value)];
  return doc.value === undefined ? empty('Loading…') : show(doc.value);
}

export const checks = (failed) => table(['Check.tight', 'Observed.wide', 'Expected.wide'], failed.map((c) => (
  { key: c.name, 'data-check': c.name, cells: [status('bad', c.name), localTimes(c.seen), h('span.dim', c.want)] })));
