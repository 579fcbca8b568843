// How things are, in five tones. The verdicts are the coordinator's; this only says how loud each is.

const tones = ['bad', 'warn', 'busy', 'idle', 'good'];

export const groupTone = (g) => ({ serving: 'good', standby: 'good', degraded: 'warn', down: 'bad' })[g.state] ?? 'busy';

export function nodeHealth(n) {
  if (!n.ok) return { tone: 'bad', word: 'failing' };
  if (n.drained) return { tone: 'idle', word: 'drained' };
  if (n.instances.some((i) => i.state === 'held' && !i.removed)) return { tone: 'warn', word: 'instance down' };
  return { tone: 'good', word: 'ok' };
}

export const nodeTone = (n) => nodeHealth(n).tone;

export const operationTone = (o) => ({ running: 'busy', aborting: 'busy', halted: 'bad', done: 'good', refused: 'warn' })[o.state] ?? 'idle';

export const underWay = (o) => o.phase !== 'done';

export const sick = (tone) => tone === 'bad' || tone === 'warn';

/** byTone sorts things into the tones, the worst first, and keeps their order in each. */
export function byTone(things, toneOf) {
  const sorted = Object.fromEntries(tones.map((tone) => [tone, []]));
  for (const thing of things) sorted[toneOf(thing)].push(thing);
  return sorted;
}

export const sickFirst = (things, toneOf) => Object.values(byTone(things, toneOf)).flat();

/** shardsOf gives a group that is no cluster as its one shard. */
export const shardsOf = (g) => (g.topology === 'cluster' ? g.shards ?? [] : [{ master: g.master, replicas: g.replicas }]);

export const mastersOf = (g) => shardsOf(g).map((s) => s.master).filter(Boolean);

export const replicasOf = (g) => shardsOf(g).flatMap((s) => s.replicas ?? []);

export function nodesOf(g) {
  const members = [...mastersOf(g), ...replicasOf(g), ...g.sentinels].map((m) => m.node);
  return [...new Set([...(g.spec?.nodes ?? []), ...members, ...(g.unheard ?? [])])];
}

/** groupsOf an event: that of an operation can name several. */
export const groupsOf = (e) => (e.group ? e.group.split(',') : []);
