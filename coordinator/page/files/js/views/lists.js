// The lists of backups, certificates and coordinators.
import { get } from '../api.js';
import { h } from '../dom.js';
import { sick, sickFirst } from '../health.js';
import { model } from '../model.js';
import { address, ago, empty, facts, failure, fetched, filter, filtered, heading, link, paged, section, status, table, time } from '../parts.js';
import { now } from '../state.js';
import { bytes, clock, count, number, sentence, span } from '../words.js';

/** @import { Certificate, Content, Group } from '../model.js' */
/** @typedef {{tone: string, word: string}} Health */

/**
 * @typedef {object} Backup
 * @property {string} id
 * @property {string} at
 * @property {number} size
 * @property {{shards: {keys: number}[]}} [manifest]
 * @property {{ok: boolean, problem?: string}} [proof]
 * @property {string} [problem]
 * @property {string} [proof_problem]
 * @property {{keys_before: number, keys_after: number, kept_until: string}} [key_loss]
 */

/** @typedef {{backups: Backup[] | null, windows: {from: string, to: string}[] | null, log_problem?: string}} Listing */

const backupStates = {
  failing: { tone: 'bad', word: 'failing' },
  late: { tone: 'bad', word: 'late' },
  none: { tone: 'idle', word: 'none yet' },
  unverified: { tone: 'idle', word: 'not verified' },
  verified: { tone: 'good', word: 'verified' },
};

/**
 * @param {Group} g
 * @returns {Health}
 */
export const backupHealth = (g) => (g.backup ? backupStates[g.backup.state] : { tone: 'idle', word: 'no backups' });

/**
 * backupsView shows the state of all groups' backups, or the backups of one.
 * @param {string} [group]
 * @returns {Content}
 */
export function backupsView(group) {
  if (group) return storedBackups(group);
  /** @type {Group[]} */
  const groups = sickFirst(model.groups.all(), (/** @type {Group} */ g) => backupHealth(g).tone);
  /** @param {Group[]} some */
  const show = (some) => table(['Group.lead', 'State.state', 'Last backup', 'Last verified', 'Size', 'Log', 'Stored.end'], some.map((g) => {
    const { tone, word } = backupHealth(g);
    const b = g.backup;
    return {
      key: g.name, 'data-backups': g.name, class: sick(tone) && tone,
      cells: [[b ? h('a.name', { href: address('backups', g.name) }, g.name) : link('group', g.name), h('p.reason', storeOrError(g))],
        status(tone, word), b && ago(b.last?.at), b && ago(b.proven?.at), b?.last && bytes(b.last.bytes), b?.log_followed && 'recording',
        b?.count],
    };
  }));
  return [heading('Backups', filter('groups')),
    paged('groups', filtered(groups, (/** @type {Group} */ g) => [g.name, g.backup?.to, backupHealth(g).word]), show, 'No groups yet.')];
}

/** @param {Group} g */
function storeOrError({ backup: b }) {
  if (!b) return 'It has no backup store. Add [group.backup] to the spec.';
  return b.error ? sentence(b.error) : `${b.to}${b.every ? '' : ', without a schedule'}`;
}

/**
 * @param {string} group
 * @returns {Content}
 */
function storedBackups(group) {
  const b = model.groups.get(group)?.backup;
  const read = async () => (await get('backup/list', { group })).json();
  /** @param {Listing} l */
  const show = (l) => h('div.columns',
    h('div', section('Backups', h('span.dim', b?.to), paged('backups', (l.backups ?? []).toReversed(), backupTable, 'No backups yet.'))),
    h('div', section('Point-in-time recovery', null, l.log_problem && failure({ message: l.log_problem }),
      l.windows?.length ? facts(l.windows.map((w, i) => [`range ${i + 1}`, [time(w.from), ' to ', time(w.to)]]))
        : empty('No range yet. It needs log = true in [group.backup].'))));
  return [heading(['Backups of ', link('group', group)]),
    fetched('backups', JSON.stringify([b?.count, b?.last?.id, b?.proven?.id, b?.log_followed]), read, show)];
}

/**
 * @param {Backup[]} backups
 * @returns {Content}
 */
const backupTable = (backups) => table(['Backup.lead', 'State.state', 'Time.tight', 'Keys.end', 'Size.end'], backups.map((b) => {
  const problem = b.problem || b.proof?.problem;
  const loss = b.key_loss && `the last backup before a fall from ${number(b.key_loss.keys_before)} `
    + `to ${count(b.key_loss.keys_after, 'key')}; `
    + `the default retention keeps it until ${clock(b.key_loss.kept_until, now())}`;
  const [tone, word] = problem ? ['bad', 'unusable'] : b.proof?.ok ? ['good', 'verified'] : ['idle', 'not verified'];
  return {
    key: b.id, 'data-backup': b.id, 'data-state': word, class: sick(tone) && tone,
    cells: [[h('code', b.id), h('p.reason', sentence(problem || b.proof_problem || loss))], status(tone, word), time(b.at),
      b.manifest && number(b.manifest.shards.reduce((all, s) => all + s.keys, 0)), bytes(b.size)],
  };
}));

/**
 * @param {Certificate} c
 * @returns {Health}
 */
export function certificateHealth(c) {
  if (Date.parse(c.ends) < now()) return { tone: c.replaced ? 'idle' : 'bad', word: 'expired' };
  return c.soon ? { tone: 'warn', word: 'expires soon' } : { tone: 'good', word: 'valid' };
}

const kinds = { instance: 'instance', client: 'client', ca: 'CA' };

/** @param {Certificate} c */
function renewal(c) {
  if (c.replaced) return 'a newer one exists';
  const client = c.expired ? 'redfleet tls issue, or revoke if unused' : 'redfleet tls issue';
  return { instance: 'automatic', client, ca: 'redfleet tls use-ca or new-issuer' }[c.of];
}

/**
 * certificatesView lists the certificates of all groups: those that need attention, then by expiry.
 * @returns {Content}
 */
export function certificatesView() {
  const day = new Intl.DateTimeFormat('en-GB', { dateStyle: 'medium' });
  /** @typedef {Certificate & {group: string, end: number}} Row */
  const all = model.groups.all().flatMap((g) => (g.certificates ?? []).map((c) => ({ ...c, group: g.name, end: Date.parse(c.ends) })))
    .sort((a, b) => Number(sick(certificateHealth(b).tone)) - Number(sick(certificateHealth(a).tone)) || a.end - b.end);
  /** @param {Row[]} some */
  const show = (some) => table(['Certificate.lead', 'State.state', 'Kind', 'Group', 'Expires', 'Renewal'], some.map((c) => {
    const { tone, word } = certificateHealth(c);
    return {
      key: `${c.group} ${c.name} ${c.id}`, 'data-certificate': c.of, class: sick(tone) && tone,
      cells: [[h('span.name', c.name), c.id && h('p.reason', h('code', c.id))], status(tone, word), kinds[c.of], link('group', c.group),
        h('time', { datetime: c.ends, title: c.ends }, day.format(c.end),
          h('span.dim', c.end > now() ? ` in ${span(c.end - now())}` : ` ${span(now() - c.end)} ago`)),
        h('span.dim', renewal(c))],
    };
  }));
  return [heading('Certificates', filter('certificates')),
    paged('certificates', filtered(all, (/** @type {Row} */ c) => [c.name, c.id, c.of, c.group]), show, 'No group uses TLS.')];
}

/**
 * coordinators lists those that are running, with the leader first.
 * @returns {Content}
 */
export function coordinators() {
  const { leader, coordinator: own, coordinators: running = [] } = model.fleet;
  const names = [...new Set([leader, ...running, own])].filter(Boolean);
  return section('Coordinators', null, table(['Coordinator.lead', 'State.state', '.wide'], names.map((name) => ({
    key: name, 'data-coordinator': name, 'data-leader': name === leader,
    cells: [link('node', name), name === leader ? status('good', 'leader') : status('idle', 'standby'),
      name === own && h('span.dim', 'serves this page')],
  }))));
}
