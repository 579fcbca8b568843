// Numbers and times as people say them. Intl is avoided: loading its locale data delays the first view.
import { withoutFlags } from './flags.js';
import { state } from './state.js';

export const number = (n) => String(n).replace(/\B(?=(\d{3})+$)/g, ',');

export const count = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;

export function span(ms) {
  const s = Math.max(0, Math.floor(ms / 1000));
  if (s < 120) return `${s} s`;
  if (s < 2 * 3600) return `${Math.floor(s / 60)} min`;
  return s < 2 * 86400 ? `${Math.floor(s / 3600)} h` : `${Math.floor(s / 86400)} days`;
}

export function bytes(n) {
  const power = Math.min(3, Math.floor(Math.log2(Math.max(n, 1)) / 10));
  return `${Math.round(n / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB'][power]}`;
}

/** known: Go writes the year 1 for a time that is not set. */
export const known = (at) => Date.parse(at) > 0;

const two = (n) => String(n).padStart(2, '0');

/** day is the date in this device's zone, as in 2026-12-26. */
export function day(at) {
  const then = new Date(at);
  return `${then.getFullYear()}-${two(then.getMonth() + 1)}-${two(then.getDate())}`;
}

/** fullTime is the date and time in this device's zone. */
export const fullTime = (at) => `${day(at)} ${clock(at, at)}`;

/** utcOffset is that of this device's zone at a time, as in +02:00. */
export function utcOffset(at) {
  const east = -new Date(at).getTimezoneOffset();
  return `${east < 0 ? '-' : '+'}${two(Math.floor(Math.abs(east) / 60))}:${two(Math.abs(east) % 60)}`;
}

/** localTimes converts the UTC times in a message to this device's zone. A quoted time is a command's argument, and stays. */
export const localTimes = (text) => text
  ?.replace(/(?<!")\b(\d{4}-\d\d-\d\d) (\d\d:\d\d(?::\d\d)?) UTC/g, (_, date, time) => fullTime(`${date}T${time}Z`))
  .replace(/(?<!\d )\b(\d\d:\d\d:\d\d) UTC/g, (_, time) => timeOfDay(`${new Date().toISOString().slice(0, 10)}T${time}Z`));

const timeOfDay = (at) => clock(at, at);

/** clock is in this device's zone, and names the day unless it is today. */
export function clock(at, now) {
  const then = new Date(at);
  const time = [then.getHours(), then.getMinutes(), then.getSeconds()].map(two).join(':');
  const [, month] = then.toDateString().split(' ');
  return then.toDateString() === new Date(now).toDateString() ? time : `${then.getDate()} ${month} ${time}`;
}

/** capital capitalizes the first word, unless it is a name: n2 must not become N2. */
export function capital(text) {
  const [first] = text.split(/[ :,']/, 1);
  return /[^a-z]/.test(first) || state.nodes.has(first) || state.groups.has(first) ? text : text.charAt(0).toUpperCase() + text.slice(1);
}

export const sentence = (text) => (text ? capital(withoutFlags(localTimes(text).trim())).replace(/([^.?!])$/, '$1.') : '');
