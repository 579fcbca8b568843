// Asks for a Consul token.
import { h } from '../dom.js';
import { signIn } from '../live.js';
import { failure } from '../parts.js';
import { changed, state } from '../state.js';

function submit(e) {
  e.preventDefault();
  const secret = document.getElementById('token').value.trim();
  if (!/^[!-~]+$/.test(secret)) { // a header cannot carry it
    state.view.mistake = { message: 'invalid token', advice: 'paste only the secret ID, without spaces' };
    changed();
    return;
  }
  if (location.hash === '#/sign-in') location.replace('#/');
  signIn(secret);
}

export function signInView() {
  const mistake = state.view.mistake ?? state.refused;
  return h('form.signin.panel', { onsubmit: submit },
    h('h1', { tabindex: -1 }, 'Sign in'),
    h('p.dim', 'Your Consul token determines your permissions. It is kept until you close this tab.'),
    mistake?.message && failure(mistake),
    h('label', { for: 'token' }, 'Consul token'),
    h('input', { id: 'token', type: 'password', autocomplete: 'off', required: true }),
    h('button.primary', 'Sign in'));
}
