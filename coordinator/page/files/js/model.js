// The types of the fleet's state, as far as the type-checked files use it.
import { state } from './state.js';

/** @typedef {ReturnType<typeof import('./dom.js').h>} Element */
/** @typedef {Element | string | false | null | undefined | unknown[]} Content */

/** @typedef {{node: string, addr: string, link?: string}} Server */
/** @typedef {{id: string, at: string, bytes: number}} BackupSummary */

/**
 * @typedef {object} BackupStatus
 * @property {string} to
 * @property {number} count
 * @property {BackupSummary} [last]
 * @property {BackupSummary} [proven]
 * @property {'failing' | 'late' | 'none' | 'unverified' | 'verified'} state
 * @property {string} [every]
 * @property {boolean} [log_followed]
 * @property {string} [error]
 */

/** @typedef {{of: 'instance' | 'client' | 'ca', name: string, ends: string, soon: boolean, expired?: boolean,
 *   id?: string, replaced?: boolean}} Certificate */
/** @typedef {{name: string, seen: string, want: string}} Check */

/**
 * @typedef {object} Group
 * @property {string} name
 * @property {string} topology
 * @property {string} state
 * @property {Server | null} master
 * @property {Server[]} replicas
 * @property {{master: Server | null}[]} [shards]
 * @property {string[]} [drained]
 * @property {string[]} [users]
 * @property {Check[]} [failed]
 * @property {string} [cannot_restart]
 * @property {{state: string}} [site]
 * @property {{stage: string}} [tls]
 * @property {{name: string, ok: boolean}[]} [proxies]
 * @property {BackupStatus} [backup]
 * @property {Certificate[]} [certificates]
 * @property {{sentinel?: {open?: boolean}} | null} spec
 */

/**
 * @typedef {object} Alert
 * @property {string} name
 * @property {string} severity
 * @property {string} [since]
 * @property {string} [group]
 * @property {string} summary
 * @property {string} [first_step]
 */

/** @typedef {{id: string, kind: string, what: string, groups: string[], phase: string, paused: string}} Operation */

/**
 * @template T
 * @typedef {Map<string, T> & {all(): T[]}} Part
 */

/**
 * @typedef {object} Model
 * @property {{role: string, needs_proof?: boolean, groups: Record<string, string> | null}} self
 * @property {object | null} lost
 * @property {{coordinator: string, coordinators?: string[], leader?: string, halted?: string, away?: string, alerts?: Alert[]}} fleet
 * @property {Part<Group>} groups
 * @property {Part<Operation>} operations
 * @property {Record<string, string | undefined>} view The choices made in the current view.
 */

/** model is the state once the first snapshot has arrived. */
export const model = /** @type {Model} */ (/** @type {unknown} */ (state));
