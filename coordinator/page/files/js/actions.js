// The buttons that change something. Each runs a command of the command line, and is disabled while it cannot work.
import { open } from './dialog.js';
import { h } from './dom.js';
import { whyNoRestart, whyNoSwitchover, whyNot } from './reasons.js';
import { state } from './state.js';

// Not `disabled`: the button keeps the focus, and a tap shows the reason where there is no tooltip.
function button(action, group, props) {
  const why = whyNot(action.verb, group, action.direct) || action.why;
  return h('button', { type: 'button', key: action.verb, 'data-verb': action.verb, 'aria-disabled': why ? 'true' : null, title: why || action.title,
    onclick: () => open({ ...action, why }), ...props }, action.label);
}

/** unavailable says why the buttons in a heading are disabled. */
export function unavailable(buttons) {
  const off = buttons.filter((b) => b?.attributes?.['aria-disabled']);
  const labels = (why) => off.filter((b) => b.attributes.title === why).map((b) => b.children[0].text).join(', ');
  return [...new Set(off.map((b) => b.attributes.title))].map((why) => h('p.unavailable', h('strong', `${labels(why)} unavailable. `), why));
}

export const moveMaster = (g) => g.topology !== 'cluster' && button({
  verb: 'failover', label: 'Switch over', title: `Switch over ${g.name} to a replica`, command: `redfleet failover ${g.name}`, body: { group: g.name },
  direct: true, why: whyNoSwitchover(g, g.master, g.replicas ?? []),
}, g.name);

export function makeMaster(g, shard, replica) {
  if (g.topology === 'replication') return null;
  const cluster = g.topology === 'cluster';
  const to = replica.node;
  return button({
    verb: 'failover',
    label: 'Promote',
    title: `Switch over ${cluster ? `shard ${shard.shard} of ` : ''}${g.name} to ${to}`,
    command: `redfleet failover ${g.name}${cluster ? ` --shard ${shard.shard}` : ''} --to ${to}`,
    body: { group: g.name, to, ...(cluster && { shard: [shard.shard] }) },
    why: whyNoSwitchover(g, shard.master, [replica]),
  }, g.name, { class: 'small', 'data-to': to });
}

export const restart = (g) => button({
  verb: 'restart', label: 'Restart', title: `Rolling restart of ${g.name}`, command: `redfleet restart ${g.name} --wait`, body: { group: [g.name], wait: true },
  why: whyNoRestart(g),
}, g.name);

export function drain(n, kind) {
  const [verb, label, says] = n.drained
    ? ['undrain', 'Undrain', `The servers on ${n.name} become eligible for promotion again. The command waits until they are in sync. Masters are not moved back.`]
    : ['drain', 'Drain', `Every master on ${n.name} is switched over to another node, and Sentinel does not promote its servers until you undrain it. `
      + 'A cluster or a synchronous group can still promote them after a failure. '
      + 'Its replicas and sentinels keep running. The drain is refused if a group or a degraded Consul cannot tolerate losing the node.'];
  return button({
    verb, label, says: [says, ...rolloutsOn(n)], title: `${label} ${n.name}`, command: `redfleet ${verb} ${n.name}`, body: { node: n.name },
  }, undefined, { class: kind });
}

/** rolloutsOn says what a node's drain or undrain means for the rollouts of its groups. */
function rolloutsOn(n) {
  const effect = n.drained ? 'continues after the undrain. To prevent that, pause or abort it first'
    : `will wait until you undrain ${n.name}, and the drain waits for a server that is restarting`;
  const proceeds = (o) => o.kind === 'rollout' && (o.state === 'queued' || o.state === 'running');
  return state.operations.all().filter((o) => proceeds(o) && n.instances.some((i) => !i.removed && o.groups.includes(i.group)))
    .map((o) => `The ${o.what} ${effect}.`);
}

export function hold(o) {
  if (o.state === 'aborting') return [];
  const one = (word, label, says, why) => button({
    verb: `operations ${word}`, label, says, title: `${label}: ${o.what}`, command: `redfleet operations ${word} ${o.id}`, body: { id: o.id },
    direct: true, why,
  }, o.groups?.length === 1 ? o.groups[0] : undefined, { class: 'small' });
  return [
    o.paused || o.halted
      ? one('resume', 'Resume', 'The operation continues where it stopped, based on the current state of the fleet.')
      : one('pause', 'Pause', 'The operation stops until you resume it. Completed steps are kept, and other operations on the same groups wait for it.'),
    o.restart
      ? one('abort', 'Abort', 'No further server is restarted. A server that is restarting or a switchover completes first. The spec stays as it is.')
      : one('abort', 'Abort', 'The operation is aborted and the spec is reverted. This is refused if the operation has already made changes.',
        o.phase === 'made' ? whyNot('spec revert', undefined, true) : 'The operation has started, so aborting it would leave a group partly changed. You can pause it.'),
  ];
}
