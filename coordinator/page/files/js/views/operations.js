// What the coordinator carries out, and what it has.
import { hold } from '../actions.js';
import { h } from '../dom.js';
import { withoutFlags } from '../flags.js';
import { operationTone, underWay } from '../health.js';
import { ago, filter, filtered, heading, links, paged, section, status, table, time } from '../parts.js';
import { bar, serverBars } from '../progress.js';
import { now, state } from '../state.js';
import { capital, sentence, span } from '../words.js';

const operationHealth = (o) => ({ tone: operationTone(o), word: o.state === 'refused' ? 'not carried out' : o.state });

export function operationsView() {
  const all = filtered(state.operations.all(), (o) => [o.id, o.kind, o.what, o.by, o.groups, o.outcome, operationHealth(o).word]);
  return [
    heading('Operations', filter('operations')),
    section('In progress', null, paged('running', all.filter(underWay), (some) => operationList(some, true), 'No operations in progress.', 20)),
    section('Finished', null, paged('ended', all.filter((o) => !underWay(o)), ended, 'No finished operations yet.')),
  ];
}

/** operationList includes the progress of the groups' servers on request, for a view that does not show it elsewhere. */
export const operationList = (operations, withServers) => h('ul.list.panel', operations.map((o) => running(o, withServers)));

const marked = (o) => ({ key: o.id, 'data-operation': o.id, 'data-kind': o.kind, 'data-phase': o.phase, 'data-state': operationHealth(o).word });

const phaseNames = { made: 'pending', begun: 'started', judging: 'validating', setting: 'applying', parting: 'removing' };

function running(o, withServers) {
  const { tone, word } = operationHealth(o);
  const phases = ['made', ...o.phases];
  const reached = phases.indexOf(o.phase);
  const window = o.windows?.find((w) => !w.over);
  return h('li.operation', marked(o),
    h('div.line', status(tone, o.state === 'paused' ? `paused by ${o.paused}` : word), h('div.actions', hold(o))),
    h('p.name', capital(o.what)),
    h('ol.phases', { class: tone }, phases.map((phase, i) => h('li', { class: i < reached && 'past', 'aria-current': i === reached && 'step' },
      phaseNames[phase] ?? phase, i === reached && o.state === 'running' && h('span.dim', ` ${span(now() - Date.parse(o.since))}`)))),
    o.progress && bar(o.progress),
    withServers && o.phase !== 'made' && o.groups.map((name) => state.groups.get(name)).filter((g) => g?.progress).slice(0, 3).map((g) => serverBars(g, 2)),
    o.waits && o.state !== 'paused' && h('p', sentence(o.waits)),
    window && h('p', 'Masters switch between ', time(window.opens), ' and ', time(window.closes), '.'),
    h('p.dim.fine', links('group', o.groups), o.groups.length > 0 && ' · ', `by ${o.by}, `, ago(o.at), ' · ', h('code', o.id)));
}

const ended = (operations) => table(['Operation.lead', 'State.state', 'Groups', 'By', 'Requested.tight', 'Duration.end'], operations.map((o) => ({
  ...marked(o),
  cells: [[h('span.name', capital(o.what)), h('p.reason', withoutFlags(o.outcome)), h('p.dim.fine', h('code', o.id))], status(operationHealth(o).tone, operationHealth(o).word),
    o.groups.length > 0 && links('group', o.groups), o.by, time(o.at), span(Date.parse(o.since) - Date.parse(o.at))],
})));
