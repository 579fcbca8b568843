// Keeps the state up to date: asks who the caller is, reads the stream, and begins anew where it ends.
import { get, pictures, proof, token, Refusal } from './api.js';
import { state, take, forget, changed } from './state.js';

// A picture comes every 2 s. A connection that is silent for this long leads nowhere.
const silence = 7000;
const retry = 1000;

let running;

export function connect() {
  running?.abort();
  running = new AbortController();
  keep(running.signal);
}

export function signIn(secret) {
  token.set(secret);
  if (!secret) proof.set(null);
  forget();
  connect();
}

// A browser opens six connections to a host, so tabs that nobody sees give theirs back.
document.addEventListener('visibilitychange', () => {
  if (document.hidden) return running?.abort();
  if (state.refused) return;
  if (state.fleet && !state.lost) state.lost = { resting: true };
  changed();
  connect();
});

async function keep(ended) {
  while (!ended.aborted) {
    const why = await read(ended).catch((error) => error);
    if (ended.aborted) return;
    if (why.status === 401 || why.status === 403) {
      const hadToken = Boolean(token.get());
      token.set(null);
      forget();
      state.refused = hadToken ? why : {};
      return;
    }
    state.lost = why;
    changed();
    await new Promise((wake) => { setTimeout(wake, retry); });
  }
}

/** read gives the reason for which it ended. */
async function read(ended) {
  const attempt = new AbortController();
  const end = () => attempt.abort();
  let timer;
  const heard = () => {
    clearTimeout(timer);
    timer = setTimeout(end, silence);
  };
  const ask = async () => { state.self = await (await get('self', null, attempt.signal)).json(); };
  ended.addEventListener('abort', end);
  try {
    heard();
    const asked = ask(); // not awaited yet, so that the coordinator starts on the first snapshot
    asked.catch(() => {}); // the stream may fail first
    let first = true;
    for await (const picture of pictures(attempt.signal, heard)) {
      if (picture.whole) await (first ? asked : ask()); // a later one means that the role has changed
      if (ended.aborted) break;
      first = false;
      take(picture);
    }
    return new Refusal(0, { error: 'the coordinator is not responding' });
  } finally {
    clearTimeout(timer);
    ended.removeEventListener('abort', end);
    end();
  }
}

/** takeProof moves a proof of the fleet key out of the URL, whose fragment browsers never send. It reports whether there was one. */
function takeProof() {
  const given = location.hash.match(/^#proof=([\w.]*)/);
  if (!given) return false;
  proof.set(given[1]);
  history.replaceState(null, '', '#/');
  return true;
}

addEventListener('hashchange', () => takeProof() && connect());
takeProof();
connect();
