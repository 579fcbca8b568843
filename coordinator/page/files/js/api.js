// The calls of docs/api.md. Addresses are relative, so that a proxy may serve the page under a path.

// Pages under different paths of one host can belong to different fleets.
function stored(name) {
  const key = `redfleet ${name} ${location.pathname}`;
  return {
    get: () => sessionStorage.getItem(key),
    set: (secret) => (secret ? sessionStorage.setItem(key, secret) : sessionStorage.removeItem(key)),
  };
}

export const token = stored('token');
export const proof = stored('proof');

/** Refusal is an error of the API: what was found, and what to do. */
export class Refusal extends Error {
  constructor(status, told) {
    super(told.error);
    this.status = status;
    this.advice = told.do?.includes('/v1/') ? undefined : told.do; // that is for callers of the API
  }
}

async function call(path, { body, accept, signal } = {}) {
  const headers = { 'Redfleet-Via': 'page' };
  if (token.get()) headers.Authorization = `Bearer ${token.get()}`;
  if (proof.get()) headers['Redfleet-Key-Proof'] = proof.get();
  if (accept) headers.Accept = accept;
  if (body) headers['Content-Type'] = 'application/json';
  let answer;
  try {
    answer = await fetch(`v1/${path}`, { method: body ? 'POST' : 'GET', body: JSON.stringify(body), headers, signal, cache: 'no-store' });
  } catch {
    throw new Refusal(0, { error: 'the coordinator is not responding' });
  }
  if (answer.ok) return answer;
  const told = await answer.json().catch(() => null);
  throw new Refusal(answer.status, told?.error ? told : { error: `unexpected response: ${answer.status} ${answer.statusText}` });
}

export const get = (path, query, signal) => call(query ? `${path}?${new URLSearchParams(query)}` : path, { signal });

/** lines gives the lines of an answer as they come; heard is told of each piece, since a line can be megabytes long. */
async function* lines(answer, heard) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let begun = '';
  for (;;) {
    const { value, done } = await reader.read().catch(() => ({ done: true }));
    if (done) return;
    heard?.();
    const parts = value.split('\n');
    parts[0] = begun + parts[0];
    begun = parts.pop();
    yield* parts;
  }
}

/** pictures gives the fleet, and then each change, until the connection ends. */
export async function* pictures(signal, heard) {
  let event;
  for await (const line of lines(await call('stream', { signal }), heard)) {
    if (line.startsWith('event:')) event = line.slice(6).trim();
    if (!line.startsWith('data:')) continue;
    const data = JSON.parse(line.slice(5));
    if (event === 'error') throw new Refusal(0, data);
    if (event === 'picture') yield data;
  }
}

/** follow gives a verb's output, questions and end. */
export async function* follow(verb, body, signal) {
  for await (const line of lines(await call(verb.replaceAll(' ', '/'), { body, accept: 'application/x-ndjson', signal }))) {
    if (line) yield JSON.parse(line);
  }
}

export const reply = (question, answer) => call(`answers/${encodeURIComponent(question)}`, { body: { answer } });
