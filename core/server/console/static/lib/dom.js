/**
 * @file Describes elements as data, and changes the document to match them.
 *
 * A string always becomes a text node, so users' text stays text. Elements are changed in place, so a live update keeps
 * the focus, the selection, scroll positions and what the user has typed.
 */

/** @typedef {Description | string | number | false | null | undefined | {length: number, [index: number]: Content}} Content */

const SVG = 'http://www.w3.org/2000/svg';
const TEXT = '#text';

class Description {
  constructor(tag, props, children) {
    this.tag = tag;
    this.props = props;
    this.children = children;
  }
}

/**
 * Describes an element: h('a.button', { href }, 'Open').
 *
 * The props are optional. They are attributes, except: `key` identifies an element among its siblings, `style` is an object,
 * `on…` are event handlers, `value` and `checked` are set when they change, and `rendered` gets the element after each update.
 * @param {string} selector A tag with classes.
 * @param {...(Data | Content)} children
 */
export function h(selector, ...children) {
  const props = children[0]?.constructor === Object ? { ...children.shift() } : {};
  const [tag, ...classes] = selector.split('.');
  props.class = [...classes, props.class].filter(Boolean).join(' ') || undefined;
  return new Description(tag, props, children);
}

/** @type {WeakMap<Node, {key: string, props: Data}>} How each node was last described. */
const described = new WeakMap();

/** Collects content by key. The default key is the position, in which absent content counts, so siblings keep their nodes. */
function collect(content, position, into) {
  if (Array.isArray(content)) {
    content.forEach((child, i) => collect(child, `${position}.${i}`, into));
  } else if (content instanceof Description) {
    into.set(`${content.tag} ${content.props.key ?? position}`, content);
  } else if (content || content === 0) {
    into.set(position, new Description(TEXT, { text: String(content) }));
  }
  return into;
}

function updateChildren(parent, content) {
  const wanted = collect(content, '', new Map());
  const kept = new Map();
  for (const node of [...parent.childNodes]) {
    const key = described.get(node)?.key;
    if (wanted.has(key)) kept.set(key, node);
    else node.remove();
  }
  let next = parent.firstChild;
  for (const [key, description] of wanted) {
    const node = kept.get(key) ?? createNode(parent, description.tag);
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
    updateNode(node, key, description);
  }
}

function createNode(parent, tag) {
  if (tag === TEXT) return document.createTextNode('');
  return document.createElementNS(tag === 'svg' ? SVG : parent.namespaceURI, tag);
}

function updateNode(node, key, { tag, props, children }) {
  const before = described.get(node)?.props ?? {};
  described.set(node, { key, props });
  if (tag === TEXT) {
    if (props.text !== before.text) node.data = props.text;
    return;
  }
  updateChildren(node, children);
  for (const name of Object.keys({ ...before, ...props })) {
    if (props[name] !== before[name]) setProp(node, name, props[name], before[name]);
  }
  props.rendered?.(node);
}

function setProp(element, name, value, before) {
  if (name === 'key' || name === 'rendered') return;
  if (name === 'style') {
    // The Content-Security-Policy forbids the attribute, and allows the object.
    for (const property of Object.keys({ ...before, ...value })) element.style.setProperty(property, value?.[property] ?? '');
  } else if (name.startsWith('on')) {
    element[name] = value && ((event) => handle(value, event));
  } else if (name === 'value' || name === 'checked') {
    element[name] = value ?? '';
  } else if (value === undefined || value === false) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true ? '' : value);
  }
}

/** Redraws when a handler has begun, and again when an asynchronous one has ended. */
async function handle(handler, event) {
  redraw();
  await handler(event);
  redraw();
}

let draw = () => {};
let frame = 0;

/** Updates the document before the next frame. Event handlers need not call it. */
export function redraw() {
  frame ||= requestAnimationFrame(() => {
    frame = 0;
    draw();
  });
}

/**
 * Keeps the children of root as described. It also redraws every second, for texts such as "5s ago".
 * @param {Element} root
 * @param {() => Content} describe
 */
export function mount(root, describe) {
  draw = () => updateChildren(root, describe());
  draw();
  setInterval(redraw, 1000);
}
