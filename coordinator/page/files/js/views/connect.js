// How applications connect to a group: the output of `redfleet url`, as addresses and client code.
import { get } from '../api.js';
import { h } from '../dom.js';
import { underWay } from '../health.js';
import { model } from '../model.js';
import { empty, fetched, heading, link, mark, section, table } from '../parts.js';
import { snippets } from '../snippets.js';
import { changed } from '../state.js';
import { sentence } from '../words.js';

/** @import { Content, Group } from '../model.js' */
/** @typedef {{via: string, addresses: string[], read_addresses?: string[], tls: boolean, client_certificate: boolean, url?: string,
 *   note: string, warnings?: string[]}} Endpoint */
/** @typedef {{via: string, user: string, endpoints: Endpoint[], master_name?: string, users: string[], ca?: string, warnings: string[]}} Connection */

/** @type {Record<string, string>} */
const titles = {
  virtual: 'Shared address', proxy: 'Proxy', 'proxy-dns': 'Proxy DNS', outside: 'Proxy from outside', cluster: 'Cluster',
  dns: 'Consul DNS', local: 'Local proxy', sentinel: 'Sentinel', master: 'Current master',
};

/** @param {string} via */
const titleOf = (via) => titles[via] ?? via;

/**
 * @param {string} name
 * @returns {Content}
 */
export function connectView(name) {
  const g = model.groups.get(name);
  if (!g) return [heading(name), empty('This group does not exist, or your token has no access to it.')];
  const user = model.view.user ?? ''; // without a choice, the server chooses
  // Reading the whole fleet is expensive, so it is repeated only if an address or a user can have changed.
  const stamp = JSON.stringify([user, g.state, g.master, g.shards?.map((s) => s.master), g.tls, g.users,
    g.proxies?.map((p) => [p.name, p.ok]),
    model.operations.all().filter((o) => o.groups?.includes(name) && !underWay(o)).map((o) => o.id)]);
  const read = async () => (await get('url', { group: name, ...(user && { user }) })).json();
  return [
    heading(['Connect to ', link('group', name)]),
    fetched('connection', stamp, read, (/** @type {Connection} */ c) => [
      groupWarnings(c).map(warning),
      h('div.columns',
        h('div', configuration(g, c), section('Addresses', null, addresses(c))),
        h('div', credentials(g, c), c.ca && authority(c.ca))),
    ]),
  ];
}

/** @param {string} text */
const warning = (text) => h('p.note.warn.spaced', mark('warn'), h('span', sentence(text)));

/**
 * groupWarnings leaves out the warnings of the default address, because another one may be selected.
 * @param {Connection} c
 */
const groupWarnings = (c) => c.warnings.filter((text) => !c.endpoints.some((e) => e.warnings?.includes(text)));

/**
 * choice draws buttons of which one is selected, and keeps the selection in the view's state.
 * @param {string} name
 * @param {string} label
 * @param {string[]} values
 * @param {string} selected
 * @param {(value: string) => string} title
 * @returns {Content}
 */
function choice(name, label, values, selected, title) {
  /** @param {string} value */
  const select = (value) => {
    model.view[name] = value;
    changed();
  };
  return h('div.choice', { key: name, role: 'group', 'aria-label': label }, h('span.dim', label), h('div', values.map((value) => h('button.small', {
    key: value, type: 'button', [`data-${name}`]: value, 'aria-pressed': String(value === selected), onclick: () => select(value),
  }, title(value)))));
}

/**
 * copyable draws text with a button that copies it. The Clipboard API would need HTTPS.
 * @param {string} name
 * @param {string} text
 * @returns {Content}
 */
function copyable(name, text) {
  /** @param {MouseEvent} e */
  const onclick = (e) => {
    getSelection()?.selectAllChildren(/** @type {Node} */ (/** @type {Node} */ (e.currentTarget).previousSibling));
    if (document.execCommand('copy')) model.view.copied = text;
    changed();
  };
  const parts = text.split(/(--[a-z]+)/).map((part, i) => (i % 2 ? h('span.flag', part) : part));
  return h('div.copyable', { key: name, 'data-text': name }, h('pre', { tabindex: 0 }, parts),
    h('button.small', { type: 'button', 'aria-label': `Copy the ${name}`, onclick }, model.view.copied === text ? 'Copied' : 'Copy'));
}

/** @param {Connection} c */
const selectedEndpoint = (c) => /** @type {Endpoint} */ (
  c.endpoints.find((one) => one.via === model.view.via) ?? c.endpoints.find((one) => one.via === c.via));

/**
 * @param {Group} g
 * @param {Connection} c
 * @returns {Content}
 */
function configuration(g, c) {
  const e = selectedEndpoint(c);
  const client = model.view.client ?? 'redis-cli';
  const split = e.addresses.map((a) => ({ host: a.replace(/^\[|]?:\d+$/g, ''), port: a.slice(a.lastIndexOf(':') + 1) }));
  const target = {
    via: e.via, addresses: split, tls: e.tls, certificate: e.client_certificate, user: c.user,
    masterName: c.master_name ?? '', open: Boolean(g.spec?.sentinel?.open),
  };
  return section('Client configuration', null, h('div.form.panel',
    choice('via', 'Address', c.endpoints.map((one) => one.via), e.via, titleOf),
    c.users.length > 0 && choice('user', 'User', ['default', ...c.users], c.user || 'default', String),
    choice('client', 'Client', Object.keys(snippets), client, String),
    h('p.dim', e.note),
    e.warnings?.map(warning),
    e.url && copyable('URL', e.url),
    copyable('code', snippets[client](target))));
}

/**
 * @param {Connection} c
 * @returns {Content}
 */
function addresses(c) {
  /** @param {string[]} [all] */
  const column = (all) => all?.map((a) => h('p.addr', a));
  return table(['Kind.lead', 'Address.wide', 'Reads from replicas.wide', 'TLS.end'], c.endpoints.map((e) => ({
    key: e.via,
    'data-endpoint': e.via,
    cells: [[h('span.name', titleOf(e.via)), e.via === 'sentinel' && h('p.reason', 'Master name ', h('code', c.master_name))],
      column(e.addresses), column(e.read_addresses), e.tls ? 'yes' : 'no'],
  })));
}

/**
 * @param {Group} g
 * @param {Connection} c
 * @returns {Content}
 */
function credentials(g, c) {
  const e = selectedEndpoint(c);
  const login = `${g.name}${c.user && ` --user ${c.user}`}`;
  return section('Credentials', null, h('div.form.panel',
    h('p', 'The web UI never shows a password. Print it on a host with the fleet key:'),
    copyable('password command', `redfleet credentials show ${login}`),
    e.client_certificate && [
      h('p', 'Create ca.pem, cert.pem and key.pem for an application:'),
      copyable('certificate command', `redfleet tls issue ${g.name} ${c.user || 'NAME'} --wait`),
    ],
    e.tls && !e.client_certificate && [
      h('p', 'This address needs no client certificate. Create ca.pem for an application:'),
      copyable('CA command', 'redfleet tls ca >ca.pem'),
    ],
    h('p', 'Or open a client that is logged in:'),
    copyable('client command', `redfleet cli ${login}`)));
}

/**
 * @param {string} pem
 * @returns {Content}
 */
const authority = (pem) => section('CA certificate',
  h('a', { href: `data:application/x-pem-file,${encodeURIComponent(pem)}`, download: 'ca.pem' }, 'Download ca.pem'),
  h('div.form.panel.pem', copyable('CA certificate', pem)));
