// What stands around each view: the bar at the top, and the banners that say how far the picture can be trusted.
import { token } from './api.js';
import { h } from './dom.js';
import { byTone, groupTone, nodeTone, operationTone, sickFirst, underWay } from './health.js';
import { signIn } from './live.js';
import { mark, status } from './parts.js';
import { askForProof } from './reasons.js';
import { may, now, state } from './state.js';
import { backupHealth, certificateHealth } from './views/lists.js';
import { clock, known, number, sentence, span } from './words.js';

export const stale = () => Boolean(state.lost || state.fleet?.away);

export function bar(current) {
  return h('header.bar',
    h('button.skip', { type: 'button', onclick: () => document.querySelector('h1')?.focus() }, 'Skip to content'),
    h('a.brand', { href: '#/' }, h('img', { src: 'icon.svg', alt: '', width: 18, height: 18 }), h('span.dim', 'redfleet'), h('span', state.self?.fleet)),
    state.fleet && tabs(current),
    state.self && h('div.session', pulse(), who()));
}

function tabs(current) {
  const sickOf = (part, toneOf) => {
    const { bad, warn } = byTone(part.values(), toneOf);
    return bad.length + warn.length > 0 && status(bad.length ? 'bad' : 'warn', number(bad.length + warn.length));
  };
  const running = [...state.operations.values()].filter(underWay);
  const certificates = state.groups.all().flatMap((g) => g.certificates ?? []);
  const tab = (path, label, badge) => h('a', { key: path, href: `#/${path}`, 'aria-current': path === current && 'page' }, label, badge);
  return h('nav', { 'aria-label': 'Views' },
    tab('', 'Fleet', sickOf(state.groups, groupTone)),
    tab('nodes', 'Nodes', sickOf(state.nodes, nodeTone)),
    tab('operations', 'Operations', running.length > 0 && status(sickFirst(running, operationTone).map(operationTone)[0], number(running.length))),
    tab('events', 'Events'),
    tab('backups', 'Backups', sickOf(state.groups, (g) => backupHealth(g).tone)),
    certificates.length > 0 && tab('certificates', 'Certificates', sickOf(certificates, (c) => certificateHealth(c).tone)),
    may('spec show') && tab('settings', 'Settings'),
    may('audit') && tab('audit', 'Audit'));
}

function pulse() {
  if (!state.fleet) return null;
  return h('span.pulse', { title: `Served by coordinator ${state.fleet.coordinator}` }, stale() ? status('warn', 'not live') : status('good', 'live'));
}

function who() {
  const { acl, name, role, needs_proof: needsProof } = state.self;
  if (!acl) return h('span.who.dim', { title: needsProof ? askForProof : 'Consul ACLs are disabled. This tab has proof of the fleet key.' }, 'ACLs off');
  return [
    h('span.who', { title: name }, token.get() ? name : 'anonymous'),
    h('span.tag', role || 'some groups'),
    token.get() ? h('button.small', { id: 'sign-out', type: 'button', onclick: () => signIn(null) }, 'Sign out') : h('a.button.small', { href: '#/sign-in' }, 'Sign in'),
  ];
}

export function banners() {
  const { fleet, lost } = state;
  // Only the first words are announced: the age changes each second.
  const banner = (name, tone, title, ...text) => h('p.banner', { key: name, class: tone, 'data-banner': name },
    mark(tone), h('span', h('strong', { role: 'alert' }, title), text.map((t) => t && ` ${t}`)));
  const age = known(fleet?.as_of) && `The data shown is ${span(now() - Date.parse(fleet.as_of))} old, from ${clock(fleet.as_of, now())}.`;
  if (lost?.resting) return now() - Date.parse(fleet.as_of) > 5000 && banner('lost', 'busy', 'Reconnecting.', age);
  if (lost) return banner('lost', 'warn', sentence(lost.message), age, sentence(lost.advice), 'Retrying. You can also open the web UI on a different coordinator.');
  if (fleet?.away) return banner('away', 'warn', 'Cannot reach Consul.', age, 'Redis keeps serving, but synchronous groups cannot fail over.', `(${fleet.away})`);
  return [
    fleet?.leader === '' && banner('leader', 'warn', 'No coordinator is leader.', age, 'Operations wait until one is elected. Redis keeps serving and can still fail over.'),
    fleet?.halted && banner('halted', 'bad', 'The coordinators have halted.', sentence(fleet.halted)),
    fleet?.consul_warnings && banner('consul', 'warn', 'Consul needs attention.', ...fleet.consul_warnings.map((w) => sentence(w))),
  ];
}
