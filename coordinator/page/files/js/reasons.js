// Why a button cannot work now. Each function returns a sentence, or '' if the command may be tried. The command
// still decides, and can refuse for reasons that the page does not know.
import { underWay } from './health.js';
import { model } from './model.js';
import { may } from './state.js';
import { sentence } from './words.js';

/** @import { Group, Server } from './model.js' */

export const askForProof = 'Admin commands need proof of the fleet key. Open this page with #proof= and the output of redfleet key proof at the end of its URL.';

/**
 * whyNot returns the reasons that apply to every command.
 * @param {string} verb
 * @param {string | undefined} group
 * @param {boolean} direct Whether an admin can run the command without a leader.
 * @returns {string}
 */
export function whyNot(verb, group, direct) {
  const { fleet, self } = model;
  if (!may(verb, group)) {
    if (self.needs_proof) return askForProof;
    const role = (group && self.groups?.[group]) || self.role;
    return role ? `The role ${role} does not allow this.` : 'This needs a role in the whole fleet.';
  }
  if (model.lost) return 'The coordinator is not responding.';
  if (fleet.away) return 'Consul is unreachable.';
  if (direct && self.role === 'admin') return '';
  if (fleet.halted) return 'The coordinators have halted.';
  return fleet.leader === '' ? 'No coordinator is leader.' : '';
}

/**
 * @param {Group} g
 * @returns {string}
 */
function whyNotActive(g) {
  if (g.site && !['active', 'starting'].includes(g.site.state)) return 'This is not the active site, so it has no master.';
  return ['serving', 'degraded', 'down'].includes(g.state) ? '' : 'The group is not serving yet.';
}

/**
 * @param {Group} g
 * @param {string[]} kinds
 */
const operationsOn = (g, kinds) => model.operations.all()
  .filter((o) => underWay(o) && kinds.includes(o.kind) && o.groups.includes(g.name));

// These checks do not block a switchover.
const advisory = ['proxies', 'virtual-address', 'backups'];

/**
 * @param {Group} g
 * @param {Server | null} master
 * @param {Server[]} candidates The replicas that may become the master.
 * @returns {string}
 */
export function whyNoSwitchover(g, master, candidates) {
  if (g.topology === 'replication') return 'A replication group has no sentinels to move its master.';
  if (whyNotActive(g)) return whyNotActive(g);
  if (operationsOn(g, ['failover', 'shard-failover']).length) return 'Another switchover is in progress.';
  if (!master) return 'No master is known.';
  const synced = candidates.filter((r) => r.link === 'up');
  if (!synced.length) return candidates.length === 1 ? `${candidates[0].node} is not in sync.` : 'No replica is in sync.';
  if (synced.every((r) => g.drained?.includes(r.node))) return 'A server on a drained node cannot be promoted.';
  const failed = g.topology === 'cluster' ? [] : (g.failed ?? []).map((c) => c.name).filter((c) => !advisory.includes(c));
  return failed.length ? `A switchover needs all checks to pass. Failing: ${failed.join(', ')}.` : '';
}

/**
 * @param {Group} g
 * @returns {string}
 */
export function whyNoRestart(g) {
  const running = operationsOn(g, ['rollout']).some((o) => o.phase !== 'made' && !o.paused);
  return whyNotActive(g) || sentence(g.cannot_restart) || (running ? 'A rolling restart is already in progress.' : '');
}
