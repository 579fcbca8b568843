// A verb in a dialog, as on a terminal: what it prints, its questions, and its end.
import { follow, reply } from './api.js';
import { draw, h } from './dom.js';
import { failure, status } from './parts.js';

const dialog = document.getElementById('dialog');
const yesOrNo = /\s*\[y\/N\]\s*$/;

// run is the verb that is shown. Its step is 'confirm', 'running', 'question' or 'ended'.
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
  run = { ...action, step: 'confirm', printed: '', stop: new AbortController() };
  dialog.showModal();
  if (action.says) show(run);
  else give(run);
}

export const close = () => dialog.close();

async function give(r) {
  show(r, { step: 'running' });
  try {
    for await (const line of follow(r.verb, r.body, r.stop.signal)) {
      r.printed += (line.out ?? '') + (line.err ?? '');
      if ('exit' in line) return show(r, { step: 'ended', exit: line.exit, error: line.error && { message: line.error, advice: line.do } });
      show(r, line.question && { step: 'question', question: line.question });
    }
    throw new Error('the connection was lost. An operation that has started keeps running: see Operations');
  } catch (error) {
    show(r, { step: 'ended', error });
  }
}

function answer(r, text) {
  r.declined = yesOrNo.test(r.printed) && text === 'n';
  r.printed += `${text}\n`;
  show(r, { step: 'running' });
  reply(r.question, text).catch((error) => {
    r.stop.abort();
    show(r, { step: 'ended', error });
  });
}

function show(r, change) {
  if (r !== run || r.step === 'ended') return;
  Object.assign(r, change);
  const log = dialog.querySelector('.printed');
  const atEnd = !log || log.scrollHeight - log.scrollTop - log.clientHeight < 8;
  const printed = (r.step === 'question' ? r.printed.replace(yesOrNo, '') : r.printed).trimEnd();
  draw(dialog, h('div.verb', { 'data-step': r.step, 'data-exit': r.exit },
    h('h2', { id: 'dialog-title' }, r.title),
    h('code.command', r.command),
    r.step === 'confirm' && h('p', r.says),
    printed && h('pre.printed', { role: 'log', tabindex: 0 }, printed),
    r.error && !r.declined && failure(r.error),
    h('form.choices', { key: `${r.step}${r.question}`, onsubmit: (e) => e.preventDefault() }, choices(r))));
  if (atEnd) dialog.querySelector('.printed')?.scrollTo(0, 1e9);
  // The choice that changes nothing comes first: a key that is pressed twice agrees to nothing.
  if (change !== undefined || r.step === 'confirm') dialog.querySelector('.choices :is(input, button)').focus();
}

function choices(r) {
  const button = (label, name, onclick, kind) => h('button', { type: 'button', class: kind, 'data-answer': name, onclick }, label);
  // The second click of a double click may land here.
  const agree = (f) => (e) => e.detail < 2 && f();
  if (r.step === 'confirm') return [button('Cancel', 'no', close), button(r.label, 'yes', agree(() => give(r)), 'primary')];
  if (r.step === 'running') return [status('busy', 'Running. Closing this dialog does not stop an operation that has started.'), button('Close', 'close', close)];
  if (r.step === 'ended') return [ending(r), button('Close', 'close', close)];
  if (yesOrNo.test(r.printed)) return [button('No', 'no', () => answer(r, 'n')), button('Yes', 'yes', agree(() => answer(r, 'y')), 'primary')];
  return [h('input', { 'aria-label': 'Your answer', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' }), button('Cancel', 'no', close),
    h('button.primary', { 'data-answer': 'text', onclick: () => answer(r, dialog.querySelector('input').value) }, 'Submit')];
}

function ending(r) {
  if (r.exit === 0) return status('good', 'Done');
  if (r.declined) return status('idle', 'Nothing was changed');
  return r.exit !== undefined && h('span.status.dim', `Exit code ${r.exit}`);
}
