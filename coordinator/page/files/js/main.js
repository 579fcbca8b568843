// Chooses the view by the address, draws it, and listens to the keys of the whole page.
import { helpView } from './advice.js';
import { close, redraw } from './dialog.js';
import { draw, h } from './dom.js';
import { banners, bar, stale } from './frame.js';
import { empty, heading } from './parts.js';
import { changed, onChange, state } from './state.js';
import { auditView } from './views/audit.js';
import { clientsView } from './views/clients.js';
import { connectView } from './views/connect.js';
import { eventsView } from './views/events.js';
import { fleetView } from './views/fleet.js';
import { groupView } from './views/group.js';
import { backupsView, certificatesView } from './views/lists.js';
import { nodesView, nodeView } from './views/nodes.js';
import { operationsView } from './views/operations.js';
import { replayView } from './views/replay.js';
import { settingsView } from './views/settings.js';
import { signInView } from './views/signin.js';

// The first word of an address, its view, and the tab that it belongs to.
const routes = [
  ['', fleetView, ''], ['group', groupView, ''], ['replay', replayView, 'events'], ['nodes', nodesView, 'nodes'], ['node', nodeView, 'nodes'],
  ['operations', operationsView, 'operations'], ['events', eventsView, 'events'], ['settings', settingsView, 'settings'],
  ['audit', auditView, 'audit'], ['sign-in', signInView], ['connect', connectView, ''], ['help', helpView, ''],
  ['backups', backupsView, 'backups'], ['certificates', certificatesView, 'certificates'], ['clients', clientsView, ''],
];

const unknownView = () => [heading('Page not found'), empty(['There is no page at this address. ', h('a', { href: '#/' }, 'Go to the fleet overview'), '.'])];

function wordsOf(hash) {
  try {
    return hash.replace(/^#\/?/, '').split('/').map(decodeURIComponent);
  } catch {
    return [hash];
  }
}

let shown = location.hash;

onChange(() => {
  const arrived = shown !== location.hash;
  shown = location.hash;
  if (arrived) state.view = {};
  if (arrived || state.refused) close();
  const [first, ...names] = wordsOf(shown);
  const [, view = unknownView, tab] = routes.find(([word]) => word === first) ?? [];
  const content = state.refused ? signInView() : state.fleet ? view(...names) : !state.lost && empty('Connecting…');
  draw(document.getElementById('app'), bar(tab), h('div.banners', banners()), h('main', { key: shown, class: stale() && 'stale' }, content));
  redraw();
  const title = [names[0] || first, state.self?.fleet, 'redfleet'].filter(Boolean).join(' · ');
  if (document.title !== title) document.title = title;
  if (arrived) scrollTo(0, 0);
  if (arrived || document.activeElement === document.body) document.getElementById('token')?.focus();
  if (arrived && !document.getElementById('token')) document.querySelector('h1')?.focus({ preventScroll: true });
});

addEventListener('hashchange', changed);
setInterval(changed, 1000); // ages

addEventListener('keydown', (e) => {
  const filter = document.getElementById('filter');
  if (!filter || e.ctrlKey || e.metaKey || e.target.closest('dialog')) return;
  if (e.key === '/' && e.target !== filter) {
    e.preventDefault();
    filter.focus();
    filter.select();
  } else if (e.key === 'Escape' && e.target === filter) {
    if (!filter.value) filter.blur();
    filter.value = state.view.filter = '';
    changed();
  }
});

changed();
