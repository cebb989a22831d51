// Tables with column headings and expandable rows. On a narrow screen the style sheet stacks the cells of a row, which makes some
// browsers hide the table structure from screen readers, so the elements state their roles explicitly.
import { h } from "./dom.js";
import { sign } from "./words.js";

// table describes a table. name is its CSS class and label its accessible name. Each row is a result of row().
export function table(name, label, headings, rows) {
  const list = rows.flat(Infinity).filter(Boolean);
  return list.length > 0 && h("table", { key: name, class: name, role: "table", "aria-label": label },
    h("thead", { role: "rowgroup" }, h("tr", { role: "row" }, headings.map((t) => h("th", { scope: "col", role: "columnheader" }, t)))),
    list.map((describe) => describe(headings)));
}

// row returns a row for table(). The first cell is the heading of the row, and the last cell spans any remaining columns. All
// options can be omitted: kind is a CSS class, toggle is a result of expander(), and details() describes the expanded content.
// parts lists subordinate rows that are always visible, each as [name, state, text].
export function row({ key, kind = "", toggle, details, parts = [] }, first, ...cells) {
  return (headings) => h("tbody", { key, class: "row " + kind + (toggle?.open ? " open" : ""), role: "rowgroup" },
    h("tr", { class: "summary", role: "row" },
      h("th", { scope: "row", role: "rowheader" },
        toggle ? h("button", { type: "button", class: "toggle", "aria-expanded": String(toggle.open), onclick: toggle.flip }, h("span", {}, first)) : first),
      cells.map((c, i) => {
        const columns = i === cells.length - 1 ? headings.length - cells.length : 1;
        return h("td", { role: "cell", colspan: columns > 1 && columns, "data-label": columns === 1 && headings[i + 1] }, c);
      })),
    parts.map(([name, state, text]) => h("tr", { class: "part", role: "row" }, h("th", { scope: "row", role: "rowheader" }, name),
      h("td", { role: "cell" }, state), h("td", { role: "cell", colspan: headings.length - 2 }, text))),
    toggle?.open && details && h("tr", { class: "details", role: "row" },
      h("td", { role: "cell", colspan: headings.length }, h("div", { class: "more" }, details()))));
}

// expander connects a row to the set of expanded rows, which outlives each redraw.
export const expander = (view, actions, key) => ({ open: view.open.has(key), flip: () => actions.open(key, !view.open.has(key)) });

// showMore is the button that reveals the n remaining rows of a list.
export const showMore = (actions, list, n) => n > 0 && h("button", { type: "button", class: "all", onclick: () => actions.showAll(list) }, "Show " + n + " more");

export const stateLabel = (level, word) => h("span", { class: "mark " + level },
  h("span", { class: "sign", "aria-hidden": "true" }, sign(level)), h("span", {}, word));

export const lines = (list) => list.filter(Boolean).map((x) => h("span", { class: "line" }, x));

// unavailable stands in for a response that has not arrived, or that is an error.
export const unavailable = (response) => h("p", { class: "quiet" }, response ? "This information is unavailable: " + response.error : "Loading…");
