// A command in a dialog: its confirmation, its progress step by step, and its result or error.
import { follow, reply } from './api.js';
import { draw, h } from './dom.js';
import { withoutFlags } from './flags.js';
import { mark, status } from './parts.js';
import { state } from './state.js';
import { capital, sentence } from './words.js';

const dialog = document.getElementById('dialog');
const switchoverSteps = new Map([['steering', 'making the sentinels prefer the new master'], ['running', 'switching over']]);
const yesOrNo = /\s*\[y\/N\]\s*$/;

// run is the command that is shown. Its step is 'unavailable', 'confirm', 'running', 'question' or 'ended'.
let run = null;

// To close it is to press Ctrl-C.
dialog.addEventListener('close', () => {
  if (dialog.open) return; // the event comes late, and the next verb is shown already
  run?.stop.abort();
  run = null;
  draw(dialog);
  if (document.activeElement === document.body) document.querySelector('h1')?.focus({ preventScroll: true }); // its button is gone
});

/** open gives a verb. One that does not ask by itself has `says`, to which one has to agree first. */
export function open(action) {
  run?.stop.abort();
  run = { ...action, progress: [], results: [], prompt: '', stop: new AbortController() };
  dialog.showModal();
  if (action.why) show(run, { step: 'unavailable' });
  else if (action.says) show(run, { step: 'confirm' });
  else give(run);
}

export const close = () => dialog.close();

/** redraw updates the steps, which take their names from the fleet's operations. */
export const redraw = () => run && show(run);

async function give(r) {
  show(r, { step: 'running' });
  try {
    for await (const line of follow(r.verb, r.body, r.stop.signal)) {
      collect(r, line);
      if ('exit' in line) return show(r, { step: 'ended', exit: line.exit, error: line.error && { message: line.error, advice: line.do } });
      show(r, line.question && { step: 'question', question: line.question });
    }
    throw new Error('the connection was lost. An operation that has started keeps running: see Operations');
  } catch (error) {
    show(r, { step: 'ended', error });
  }
}

/** collect sorts a command's output. A prompt is the only message that does not end its line. */
function collect(r, { out, err }) {
  if (err && !err.endsWith('\n')) r.prompt += err;
  else if (err?.trim()) r.progress.push(withoutFlags(err.trim()));
  if (/^operation \w{26} submitted/.test(out)) r.progress.push('the operation was submitted');
  else if (out?.trim()) r.results.push(out.trim().replace(/ \(\w{26}\)$/, ''));
}

function answer(r, text) {
  show(r, { step: 'running', declined: yesOrNo.test(r.prompt) && text === 'n', prompt: '' });
  reply(r.question, text).catch((error) => {
    r.stop.abort();
    show(r, { step: 'ended', error });
  });
}

function show(r, change) {
  if (r !== run || (r.step === 'ended' && change)) return;
  Object.assign(r, change);
  const log = dialog.querySelector('.steps');
  const atEnd = !log || log.scrollHeight - log.scrollTop - log.clientHeight < 8;
  draw(dialog, h('div.verb', { 'data-step': r.step, 'data-exit': r.exit },
    h('h2', { id: 'dialog-title' }, r.title),
    r.step === 'unavailable' && note('idle', 'Not possible now', [r.why]),
    r.step === 'confirm' && h('div.question', [r.says].flat().map((text) => h('p', text))),
    r.progress.length > 0 && steps(r),
    r.step === 'question' && h('div.question', [...r.results, ...r.prompt.replace(yesOrNo, '').split('\n')].map((line) => h('p', line))),
    r.step === 'ended' && ending(r),
    h('form.choices', { key: `${r.step}${r.question}`, onsubmit: (e) => e.preventDefault() }, choices(r)),
    h('p.command', 'On the command line: ', h('code', r.command))));
  if (atEnd) dialog.querySelector('.steps')?.scrollTo(0, 1e9);
  // The choice that changes nothing comes first: a key that is pressed twice agrees to nothing.
  if (change) dialog.querySelector('.choices :is(input, button)').focus();
}

/** steps has one entry for each phase of an operation, and one for each other message. The last says what it waits for. */
function steps(r) {
  const prefixes = state.operations.all().map((o) => `${o.what}: `);
  const all = [];
  for (const line of r.progress.filter(Boolean)) {
    const prefix = prefixes.find((p) => line.startsWith(p));
    const [title, ...detail] = prefix ? line.slice(prefix.length).split('; ') : [line];
    if (all.at(-1)?.title === title) all.pop();
    all.push({ title, detail: detail.join('; ') });
  }
  const last = r.step !== 'ended' ? 'busy' : r.exit === 0 ? 'good' : 'bad';
  return h('ol.steps', { role: 'log', tabindex: 0 }, all.map(({ title, detail }, i) => h('li',
    mark(title.startsWith('warning:') ? 'warn' : i < all.length - 1 ? 'good' : last), h('div', h('p', capital((r.verb === 'failover' && switchoverSteps.get(title)) || title)), i === all.length - 1 && r.exit !== 0 && detail && h('p.dim.fine', sentence(detail))))));
}

function choices(r) {
  const button = (label, name, onclick, kind) => h('button', { type: 'button', class: kind, 'data-answer': name, onclick }, label);
  // The second click of a double click may land here.
  const agree = (f) => (e) => e.detail < 2 && f();
  if (r.step === 'confirm') return [button('Cancel', 'no', close), button(r.label, 'yes', agree(() => give(r)), 'primary')];
  if (r.step === 'running') return [status('busy', 'Running. Closing this dialog does not stop an operation that has started.'), button('Close', 'close', close)];
  if (r.step !== 'question') return button('Close', 'close', close);
  if (yesOrNo.test(r.prompt)) return [button('Cancel', 'no', () => answer(r, 'n')), button(r.label, 'yes', agree(() => answer(r, 'y')), 'primary')];
  return [h('input', { 'aria-label': 'Your answer', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' }), button('Cancel', 'no', close),
    h('button.primary', { 'data-answer': 'text', onclick: () => answer(r, dialog.querySelector('input').value) }, 'Submit')];
}

function ending(r) {
  if (r.exit === 0) return note('good', 'Done', r.results);
  if (r.declined) return note('idle', 'Nothing was changed', []);
  return note('bad', 'Not completed', [...r.results, ...(r.error?.message?.split('\n') ?? [])].map(withoutFlags).filter(Boolean),
    sentence(r.error?.advice));
}

/** note draws an outcome. An indented line is one of several reasons. */
const note = (tone, title, lines, advice) => h('div.note', { class: tone, role: 'alert' }, mark(tone), h('div', h('strong', title),
  lines.map((line) => (line.startsWith(' ') ? h('p.item', line.trim()) : h('p', line.endsWith(':') ? capital(line) : sentence(line)))),
  advice && h('p', h('strong', 'What to do: '), advice)));
