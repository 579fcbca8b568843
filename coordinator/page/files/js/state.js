// What the page knows. Whoever changes it calls changed, and the page is drawn once for all changes of a moment.

/**
 * natural sorts n2 before n10, ignoring case. Creating an Intl.Collator would delay the first view.
 * @param {string[]} names
 */
const natural = (names) => names.map((name) => [name.toLowerCase().replace(/\d+/g, (n) => n.padStart(20, '0')), name])
  .sort(([a], [b]) => Number(a > b) - Number(a < b)).map(([, name]) => name);

/** Part is one kind of thing in the picture. It sorts only when names come or go. */
class Part extends Map {
  #order;
  #names = null;

  constructor(order) {
    super();
    this.#order = order;
  }

  take(changes, whole) {
    if (whole) this.clear();
    if (whole) this.#names = null;
    for (const [name, thing] of Object.entries(changes ?? {})) {
      if (!thing || !this.has(name)) this.#names = null;
      if (thing) this.set(name, { ...thing, id: name });
      else this.delete(name);
    }
  }

  all() {
    this.#names ??= this.#order([...this.keys()]);
    return this.#names.map((name) => this.get(name));
  }
}

/** @param {string[]} ids */
const newestFirst = (ids) => ids.sort().reverse();

export const state = {
  self: null, // v1/self
  refused: null, // why a token is asked for
  lost: null, // why no picture comes
  fleet: null,
  groups: new Part(natural),
  nodes: new Part(natural),
  operations: new Part(newestFirst),
  events: new Part(newestFirst),
  view: {}, // what belongs to the view that is shown: its filter, pages and documents
};

let receivedAt = 0;

/** now is the coordinator's time: this device's clock may be wrong. */
export const now = () => (state.fleet ? Date.parse(state.fleet.now) + Date.now() - receivedAt : Date.now());

export function take(picture) {
  for (const part of ['groups', 'nodes', 'operations', 'events']) state[part].take(picture[part], picture.whole);
  state.fleet = picture.fleet;
  state.lost = null;
  receivedAt = Date.now();
  changed();
}

/** forget leaves nothing of what the last token could see. */
export function forget() {
  Object.assign(state, { self: null, refused: null, view: {} });
  take({ whole: true, fleet: null });
}

/** may tells whether the role allows a verb, in a group or in the whole fleet. */
export function may(verb, group) {
  const { verbs, group_verbs: inGroups } = state.self;
  return Boolean(verbs?.includes(verb) || (Object.hasOwn(inGroups ?? {}, group) && inGroups[group].includes(verb)));
}

let drawer;
let due = false;

export const onChange = (f) => { drawer = f; };

export function changed() {
  if (due) return;
  due = true;
  requestAnimationFrame(() => {
    due = false;
    drawer?.();
  });
}
