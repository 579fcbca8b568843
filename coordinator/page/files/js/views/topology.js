// A group as it is wired now: each master with its replicas and their links, the sentinels, and the proxies.
import { makeMaster } from '../actions.js';
import { h } from '../dom.js';
import { groupTone, shardsOf, sickFirst } from '../health.js';
import { link, paged, status } from '../parts.js';
import { state } from '../state.js';
import { bytes, count, number } from '../words.js';

const allSlots = 16384;

export function topology(g) {
  return h('div.topology.panel',
    g.topology === 'cluster' ? cluster(g) : h('div.band', tree(g, shardsOf(g)[0])),
    g.in_sync && inSync(g.in_sync),
    g.sentinels.length > 0 && band('Sentinels', g.in_sync ? h('span.dim', 'only announce the master') : quorum(g.quorum), g.sentinels.map((s) => sentinel(g, s))),
    g.proxies?.length > 0 && band('Proxies', null, g.proxies.map(proxy)));
}

const band = (title, beside, cards) => h('div.band', { key: title }, h('div.caption', h('h3', title), beside), h('ul.cards', cards));

const inSync = ({ members, waiting }) => h('div.band', { key: 'in-sync', 'data-in-sync': true },
  h('div.caption', h('h3', 'In-sync set'), h('span', members?.join(', ') || 'none yet')),
  waiting && h('p', status('bad', 'Writes are waiting:'), ` ${waiting}.`),
  h('p.dim.fine', "Only a proxy's write port has synchronous durability; direct clients and the read port do not."));

const unheard = (g, node) => g.unheard?.includes(node);

// While a group comes up, what is not there yet is no fault.
const missing = (g, word) => (groupTone(g) === 'busy' ? ['busy', 'pending'] : ['bad', word]);

function tags(g, node) {
  const zone = state.nodes.get(node)?.zone;
  return [zone && h('span.tag', `zone ${zone}`), g.drained?.includes(node) && h('span.tag', 'drained')];
}

function tree(g, shard) {
  const m = shard.master;
  const [tone, word] = [missing(g)[0], g.state === 'degraded' ? 'master unknown' : 'no master'];
  return h('div.tree',
    m ? h('div.card.master', { 'data-master': m.node }, h('p.line', link('node', m.node), h('span.role', 'master'), tags(g, m.node)), h('p.addr', m.addr))
      : h('div.card.absent', { class: tone }, status(tone, word)),
    h('ul.replicas', (shard.replicas ?? []).map((r) => replica(g, shard, r))));
}

/** lastRole names a server that is not in sync by its last report: the status lists a dead master among the replicas. */
function lastRole(g, shard, r) {
  const port = r.addr.split(':').pop();
  const role = state.nodes.get(r.node)?.instances.find((i) => i.group === g.name && i.id.endsWith(`-${port}`))?.role;
  if (role === 'master') return shard.master ? 'former master' : 'last master';
  return role ? 'replica' : 'server';
}

const stageWord = (stage) => ({ saving: 'saving', loading: 'loading', 'writing-aof': 'writing AOF' }[stage] ?? 'syncing');

function replica(g, shard, r) {
  const up = r.link === 'up';
  const linked = g.in_sync && !g.in_sync.members?.includes(r.node) ? ['warn', 'not in the set'] : ['good', 'in sync'];
  const work = (!r.error || r.error === 'LOADING') && g.progress?.find((p) => p.addr === r.addr);
  const [tone, word] = work ? ['busy', stageWord(work.stage)] : up && !r.error ? (r.lag_bytes ? ['warn', `${bytes(r.lag_bytes)} behind`] : linked) : missing(g, r.error ? `answers ${r.error}` : unheard(g, r.node) ? 'not reporting' : 'link down');
  return h('li', { key: r.addr, class: !up && 'cut', 'data-replica': r.node, 'data-link': r.link },
    h('span.wire', { class: tone }, status(tone, word)),
    h('div.card', { class: !up && `absent ${tone}` },
      h('div', h('p.line', link('node', r.node), h('span.role', up ? 'replica' : lastRole(g, shard, r)), tags(g, r.node)), h('p.addr', r.addr)),
      makeMaster(g, shard, r)));
}

const zoneLine = (zone) => zone && h('p.dim.fine', `zone ${zone}`);

function sentinel(g, s) {
  const [tone, word] = s.ok ? ['good', 'ok'] : missing(g, unheard(g, s.node) ? 'not reporting' : 'down');
  return h('li.card', { key: s.addr, class: !s.ok && `absent ${tone}`, 'data-sentinel': s.node }, h('p', link('node', s.node)), status(tone, word), h('p.addr', s.addr),
    zoneLine(state.nodes.get(s.node)?.zone));
}

const quorum = (q) => q && h('p.line',
  h('span.dim', `${q.reachable} reachable · quorum ${q.required} · majority ${q.majority}`), q.ok ? status('good', 'can fail over') : status('bad', 'cannot fail over'));

function proxy(p) {
  const tone = p.ok ? (p.why ? 'warn' : 'good') : { stopped: 'idle', leaving: 'busy' }[p.state] ?? 'bad';
  return h('li.card', { key: p.name, class: tone === 'bad' && 'absent bad', 'data-proxy': p.name },
    h('p.name', p.name), status(tone, { leads: 'routing', astray: 'not routing', gone: 'offline' }[p.state] ?? p.state), h('p.addr', p.address), p.why && h('p.dim.fine', p.why),
    zoneLine(p.zone), p.confirmation_ms > 0 && h('p.dim.fine', `confirms in about ${p.confirmation_ms} ms`));
}

const shardTone = (s) => (!s.master ? 'bad' : (s.replicas ?? []).some((r) => r.link !== 'up') ? 'warn' : 'good');

/** ranges reads slots as "0-99,4000". */
const ranges = (s) => (s.slots ? s.slots.split(',').map((range) => range.split('-').map(Number)).map(([from, to = from]) => ({ from, size: to - from + 1 })) : []);

function cluster(g) {
  const shards = shardsOf(g);
  const slots = (s) => ranges(s).reduce((all, r) => all + r.size, 0);
  const served = shards.filter((s) => s.master).reduce((all, s) => all + slots(s), 0);
  const one = (s) => h('div.band', { key: s.shard, 'data-shard': s.shard },
    h('div.caption', h('h3', `Shard ${s.shard}`, s.leaves && h('span.tag', 'being removed')), s.master && h('span.dim.slots', { title: s.slots }, `${count(slots(s), 'slot')}${s.slots ? `: ${s.slots}` : ''}`)),
    tree(g, s));
  return [
    h('div.band',
      h('div.caption', h('h3', 'Slots'), status(served === allSlots ? 'good' : missing(g)[0], `${number(served)} of ${number(allSlots)} have a master`)),
      h('div.slotmap', { 'aria-hidden': 'true' }, shards.flatMap((s) => ranges(s).filter((r) => r.size >= 16).map((r) => h('span', {
        class: shardTone(s), '--from': r.from / allSlots, '--size': r.size / allSlots,
      }, r.size > allSlots / 25 && s.shard)))),
      g.would_not_survive?.length > 0 && h('p.dim', `The cluster would not survive the loss of ${g.would_not_survive.join(' or ')}.`)),
    paged('shards', sickFirst(shards, shardTone), (some) => some.map(one), 'No shards yet.', 12),
  ];
}
