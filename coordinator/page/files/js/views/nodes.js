// The machines, and one of them.
import { drain, unavailable } from '../actions.js';
import { h } from '../dom.js';
import { nodeHealth, nodeTone, sick, sickFirst } from '../health.js';
import { ago, empty, facts, filter, filtered, heading, link, paged, section, status, table, time } from '../parts.js';
import { replacement } from '../replacement.js';
import { state } from '../state.js';
import { count, sentence } from '../words.js';
import { recentEvents } from './events.js';
import { coordinators } from './lists.js';

const labelsOf = (n) => Object.entries(n.labels ?? {}).map(([name, value]) => `${name}=${value}`);

export function nodesView() {
  const nodes = filtered(sickFirst(state.nodes.all(), nodeTone),
    (n) => [n.name, n.address, n.zone, nodeHealth(n).word, n.problem, labelsOf(n), n.instances.map((i) => `${i.group} ${i.role ?? ''}`)]);
  return [heading(count(state.nodes.size, 'node'), filter('nodes')),
    h('section', paged('nodes', nodes, nodeTable, 'No node has reported. Add one with redfleet join.')), coordinators()];
}

/** nodeTable tells of all that the machines run, or of one group's instances. */
export function nodeTable(nodes, group) {
  const columns = ['Node.lead', 'State.state', ...(group ? [] : ['Address', 'Zone']), 'Instances.wide', 'Offline since.tight', '.end'];
  return table(columns, nodes.map((n) => {
    const { tone, word } = nodeHealth(n);
    const instances = n.instances.filter((i) => !group || i.group === group);
    return {
      key: n.name, 'data-node': n.name, 'data-state': word, class: sick(tone) && tone,
      cells: [
        [link('node', n.name), n.problem && h('p.reason', sentence(n.problem)), replacement(n)],
        status(tone, word),
        ...(group ? [] : [h('span.addr', n.address), n.zone]),
        h('span.runs', { class: !n.ok && 'dim' }, spareTag(n), !n.ok && instances.length > 0 && h('span.fine', 'last reported:'), instances.slice(0, 6).map((i) => runs(i, !group)), instances.length > 6 && h('span.dim', `+${instances.length - 6}`)),
        time(n.offline_since),
        drain(n, 'small'),
      ],
    };
  }));
}

const spareTag = (n) => n.spare && h('span.tag.strong', { 'data-spare': true, title: 'Takes over from a dead node of a group with replace_after' }, 'spare');

const roleOf = (i) => (i.role === 'slave' ? 'replica' : i.role || (i.kind === 'redis' ? 'server' : i.kind));

const stateOf = (i) => (i.removed && i.state !== 'running' ? 'removed' : i.state);

const runs = (i, named) => h('span.tag', { key: i.id, title: i.id, class: stateOf(i) === 'held' ? 'warn' : i.role === 'master' && 'strong' },
  named && `${i.group} `, roleOf(i), i.state !== 'running' && `: ${stateOf(i)}`);

export function nodeView(name) {
  const n = state.nodes.get(name);
  if (!n) return [heading(name), empty('This node does not exist, or your token has no access to it.')];
  const { tone, word } = nodeHealth(n);
  const instances = (some) => table(['Instance.lead', 'Group', 'Role', 'State.state'], some.map((i) => ({
    key: i.id, cells: [h('span.name', i.id), link('group', i.group), roleOf(i),
      n.ok ? status({ running: 'good', held: 'warn', removed: 'idle' }[stateOf(i)] ?? 'busy', stateOf(i)) : h('span.dim', `was ${i.state}`)],
  })));
  return [
    heading(name, h('span.pill', { class: tone, 'data-state': word }, status(tone, word)), spareTag(n), h('div.actions', drain(n))),
    n.problem && h('p.verdict', sentence(n.problem)),
    replacement(n),
    unavailable([drain(n)]),
    h('div.columns',
      h('div',
        section('Instances', n.offline_since && h('span.dim', 'offline since ', time(n.offline_since)),
          paged('instances', n.instances, instances, 'No instances.')),
        section('Details', null, facts([
          ['address', n.address], ['zone', n.zone], ['drained', n.drained && [`by ${n.drained.by}, `, ago(n.drained.at)]],
          ['engines', n.engines.map((e) => [e.name, e.version, e.problem].filter(Boolean).join(' ')).join(', ')],
          ...Object.entries(n.labels ?? {}).map(([label, value]) => [`labels.${label}`, value || '""']),
        ]))),
      h('div', recentEvents((e) => e.node === name || e.who === `agent ${name}`))),
  ];
}
