// A minimal virtual DOM: the other modules describe elements, and patch updates the document to match. Data from the cluster
// arrives here as strings, which become only text nodes or values of the attributes below, so it is never interpreted as markup.

const attributes = new Set(["class", "id", "for", "type", "name", "placeholder", "role", "title", "href", "datetime",
  "autocomplete", "aria-label", "aria-labelledby", "aria-live", "aria-pressed", "aria-hidden", "aria-expanded", "disabled", "colspan",
  "scope", "data-label", "tabindex"]);

// h returns the description of an element. Each child is a string, a number, a description or a list of these. A child that is
// null, undefined, false or empty is omitted.
export function h(tag, props, ...children) {
  const list = flatten(children);
  return { tag, props: props || {}, children: tag === "option" || tag === "pre" ? list : list.map(keepWordsWhole) };
}

const longWord = 48; // A word with more characters may be broken, because it would make a table wider than the page.
const canBreak = (word) => word.length > longWord || word.length > 1 && /[^\w\s.,:;'"()]/.test(word);

// keepWordsWhole puts paths, flags and names into boxes of their own, because browsers break lines after a hyphen or a slash.
function keepWordsWhole(child) {
  const parts = typeof child === "string" ? child.split(/(\s+)/) : [];
  if (!parts.some(canBreak)) return child;
  const span = (props, children) => ({ tag: "span", props, children });
  const children = [""];
  for (const p of parts) {
    if (canBreak(p)) children.push(span({ class: p.length > longWord ? "word overlong" : "word" }, [p]), "");
    else children[children.length - 1] += p;
  }
  return span({}, children);
}

function flatten(list) {
  return list.flat(Infinity).filter((c) => c !== null && c !== undefined && c !== false && c !== "");
}

// patch updates the children of parent to match the descriptions in list. It reuses existing elements, to preserve the focus, the
// selection and the elements that the user has expanded.
export function patch(parent, ...list) {
  const keyed = new Map();
  for (const n of parent.children) {
    if (n.picketKey !== undefined) keyed.set(n.picketKey, n);
  }
  let cursor = parent.firstChild;
  for (const c of flatten(list)) {
    if (typeof c !== "object") {
      if (cursor && cursor.nodeType === Node.TEXT_NODE) {
        if (cursor.data !== String(c)) cursor.data = String(c);
        cursor = cursor.nextSibling;
      } else {
        parent.insertBefore(document.createTextNode(String(c)), cursor);
      }
      continue;
    }
    const key = c.props.key;
    const old = key === undefined ? cursor : keyed.get(key);
    let n = old;
    if (!canReuse(old, c)) {
      n = document.createElement(c.tag);
      n.picketKey = key;
      if (c.props.open) n.open = true; // This is only the initial state, which the user can change.
      if (c.props.value !== undefined) n.value = c.props.value;
    }
    if (n === cursor) cursor = cursor.nextSibling;
    else parent.insertBefore(n, cursor);
    updateElement(n, c);
  }
  while (cursor) {
    const next = cursor.nextSibling;
    cursor.remove();
    cursor = next;
  }
}

function canReuse(n, c) {
  return n && n.nodeType === Node.ELEMENT_NODE && n.localName === c.tag && n.picketKey === c.props.key;
}

function updateElement(n, c) {
  for (const a of attributes) {
    const v = c.props[a];
    if (v === undefined || v === null || v === false) {
      if (n.hasAttribute(a)) n.removeAttribute(a);
    } else if (a === "href" && !/^(#|https:\/\/)/.test(v)) {
      throw new Error("a link to " + v);
    } else if (n.getAttribute(a) !== String(v)) {
      n.setAttribute(a, v);
    }
  }
  for (const on of ["onclick", "ontoggle", "oninput", "onchange", "onsubmit"]) n[on] = c.props[on] || null;
  if (c.props.checked !== undefined) n.checked = c.props.checked;
  if (c.props.selected !== undefined && n.selected !== c.props.selected) n.selected = c.props.selected;
  if (c.props.extent) setExtent(n, ...c.props.extent);
  patch(n, c.children);
}

// setExtent positions an element between two fractions of its parent's width. The content security policy forbids style attributes
// but allows setting single properties, and only numbers reach them.
function setExtent(n, from, to) {
  n.style.left = from * 100 + "%";
  n.style.width = (to - from) * 100 + "%";
}
