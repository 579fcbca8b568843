// Views describe elements with h, and draw changes only what differs in the document. So focus, selection and scrolling
// outlast an update. A string becomes a text node or an attribute's value, and never markup.

/** h('a.button.quiet', {href}, …children). `key` keeps an element with its thing where a list changes; on… are listeners. */
export function h(name, ...rest) {
  const [tag, ...classes] = name.split('.');
  const props = rest[0]?.constructor === Object && !rest[0].tag ? rest.shift() : {};
  const { key, ...attributes } = props;
  attributes.class = [...classes, props.class].filter(Boolean).join(' ') || null;
  return { tag, key: `${name}/${key ?? ''}`, attributes, children: listed(rest) };
}

const listed = (children) => children.flat(Infinity).filter((c) => c || c === 0)
  .map((c) => (c.tag ? c : { key: 'text', text: String(c) }));

// drawn has the description from which each node was last drawn.
const drawn = new WeakMap();

export function draw(parent, ...children) {
  const focused = document.activeElement;
  arrange(parent, listed(children));
  if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true }); // it was moved
}

function arrange(parent, children) {
  const spare = new Map();
  for (const node of parent.childNodes) {
    const key = drawn.get(node)?.key;
    spare.get(key)?.push(node) ?? spare.set(key, [node]);
  }
  const nodes = children.map((c) => update(spare.get(c.key)?.shift() ?? create(c), c));
  for (const node of [...spare.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
  }
}

function create({ tag }) {
  if (!tag) return document.createTextNode('');
  return tag === 'svg' || tag === 'path' ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
}

function update(node, now) {
  const before = drawn.get(node)?.attributes ?? {};
  drawn.set(node, now);
  if (!now.tag) {
    if (node.data !== now.text) node.data = now.text;
    return node;
  }
  for (const name of Object.keys({ ...before, ...now.attributes })) {
    if (before[name] !== now.attributes[name]) set(node, name, now.attributes[name]);
  }
  arrange(node, now.children);
  return node;
}

function set(node, name, value) {
  if (name.startsWith('on') || name === 'checked' || name === 'value') node[name] = value;
  else if (name.startsWith('--')) node.style.setProperty(name, value); // the policy allows no style attribute
  else if (value === null || value === undefined || value === false) node.removeAttribute(name);
  else node.setAttribute(name, value === true ? '' : value);
}
