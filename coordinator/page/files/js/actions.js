// The buttons that change something. Each is a verb of the command line, and is there only where the role allows it.
import { open } from './dialog.js';
import { h } from './dom.js';
import { may } from './state.js';

const button = (action, group, props) => may(action.verb, group)
  && h('button', { type: 'button', key: action.verb, 'data-verb': action.verb, title: action.title, onclick: () => open(action), ...props }, action.label);

export const moveMaster = (g) => g.topology === 'sentinel' && g.master && button({
  verb: 'failover', label: 'Move master', title: `Move the master of ${g.name}`, command: `redfleet failover ${g.name}`, body: { group: g.name },
}, g.name);

export function makeMaster(g, shard, to) {
  if (g.topology === 'replication') return null;
  const cluster = g.topology === 'cluster';
  return button({
    verb: 'failover',
    label: 'Make master',
    title: `Move the master of ${cluster ? `shard ${shard.shard} of ` : ''}${g.name} to ${to}`,
    command: `redfleet failover ${g.name}${cluster ? ` --shard ${shard.shard}` : ''} --to ${to}`,
    body: { group: g.name, to, ...(cluster && { shard: [shard.shard] }) },
  }, g.name, { class: 'small', 'data-to': to });
}

export const restart = (g) => button({
  verb: 'restart', label: 'Restart', title: `Restart the servers of ${g.name}`, command: `redfleet restart ${g.name} --wait`, body: { group: [g.name], wait: true },
}, g.name);

export function drain(n, kind) {
  const [verb, label, says] = n.drained
    ? ['undrain', 'Undrain', `The servers on ${n.name} may be promoted again. This waits until they are in step. No master is moved back.`]
    : ['drain', 'Drain', `Every master on ${n.name} moves to another node by a planned failover, and none is promoted there until you undrain it. `
      + 'Its replicas and sentinels go on. It is refused where a group could not do without the node.'];
  return button({ verb, label, says, title: `${label} ${n.name}`, command: `redfleet ${verb} ${n.name}`, body: { node: n.name } }, undefined, { class: kind });
}

export function hold(o) {
  const one = (word, label, says) => button({
    verb: `operations ${word}`, label, says, title: `${label}: ${o.what}`, command: `redfleet operations ${word} ${o.id}`, body: { id: o.id },
  }, o.groups?.length === 1 ? o.groups[0] : undefined, { class: 'small' });
  return [
    o.paused || o.halted
      ? one('resume', 'Resume', 'It goes on where it was, from what the coordinator sees then.')
      : one('pause', 'Pause', 'The coordinator takes no further step of it until it is resumed. What was done stays, and other operations on the same groups wait behind it.'),
    o.phase === 'made' && one('abort', 'Abort', 'It ends, and the spec says again what it said before. This is refused once it has changed something.'),
  ];
}
