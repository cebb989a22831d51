// The page as a description that is laid over what is there. Whatever comes from the cluster gets here as a string, and
// strings become text nodes or the values of the few attributes below: there is no way from text to markup.

const attributes = new Set(["class", "id", "for", "type", "name", "placeholder", "role", "title", "href", "datetime",
  "autocomplete", "aria-label", "aria-labelledby", "aria-live", "aria-pressed", "aria-hidden", "aria-expanded", "disabled", "colspan",
  "scope", "data-label"]);

// h describes an element. children are strings, numbers, descriptions and lists of them; null and false are nothing.
export function h(tag, props, ...children) {
  return { tag, props: props || {}, children: flat(children) };
}

function flat(list) {
  return list.flat(Infinity).filter((c) => c !== null && c !== undefined && c !== false && c !== "");
}

// patch makes the children of an element what list describes. What is there already is kept, so that focus, selection and
// what somebody has opened stay as they are.
export function patch(parent, ...list) {
  const keyed = new Map();
  for (const n of parent.children) {
    if (n.picketKey !== undefined) keyed.set(n.picketKey, n);
  }
  let at = parent.firstChild;
  for (const c of flat(list)) {
    if (typeof c !== "object") {
      if (at && at.nodeType === Node.TEXT_NODE) {
        if (at.data !== String(c)) at.data = String(c);
        at = at.nextSibling;
      } else {
        parent.insertBefore(document.createTextNode(String(c)), at);
      }
      continue;
    }
    const key = c.props.key;
    const old = key === undefined ? at : keyed.get(key);
    let n = old;
    if (!fits(old, c)) {
      n = document.createElement(c.tag);
      n.picketKey = key;
      if (c.props.open) n.open = true; // from then on it is the reader's
      if (c.props.value !== undefined) n.value = c.props.value;
    }
    if (n === at) at = at.nextSibling;
    else parent.insertBefore(n, at);
    update(n, c);
  }
  while (at) {
    const next = at.nextSibling;
    at.remove();
    at = next;
  }
}

function fits(n, c) {
  return n && n.nodeType === Node.ELEMENT_NODE && n.localName === c.tag && n.picketKey === c.props.key;
}

function update(n, c) {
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
  if (c.props.extent) place(n, ...c.props.extent);
  patch(n, c.children);
}

// place positions an element between two fractions of its parent's width. The content security policy forbids style attributes
// but allows setting single properties, and only numbers reach them.
function place(n, from, to) {
  n.style.left = from * 100 + "%";
  n.style.width = (to - from) * 100 + "%";
}
