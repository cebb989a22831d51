// The availability section: a bar for each resource group, and tables that give the same information as text.
// The daemon computes the periods and incidents (/v1/history).
import { h } from "./dom.js";
import { expander, row, showMore, table, unavailable } from "./table.js";
import { byName, formatDowntime, formatDuration, formatTime } from "./words.js";

const minute = 60e3;
const day = 24 * 60 * minute;
const ranges = [[5 * minute, "5 minutes"], [60 * minute, "1 hour"], [6 * 60 * minute, "6 hours"], [day, "24 hours"], [7 * day, "7 days"],
  [30 * day, "30 days"]];

const states = { up: "Up", down: "Down", stopped: "Stopped on request", unknown: "Unknown" };
const kinds = {
  failover: { symbol: "▼", name: "Failover" },
  switchover: { symbol: "◆", name: "Switchover" },
  recovery: { symbol: "●", name: "Recovery after a failure" },
  restart: { symbol: "○", name: "Restart" },
  move: { symbol: "◇", name: "Other move" },
  ongoing: { symbol: "✕", name: "Ongoing outage" },
};

const maxAge = 10e3; // A history that is older than this many milliseconds has missed an update.
const maxGroups = 8;
const maxIncidents = 5;

export function timeline(view, actions) {
  const s = view.status;
  if (s.shadow) return h("p", { class: "quiet" }, "Availability is not recorded in shadow mode, because picket does not run the groups.");
  if (!view.history || view.history.error) return unavailable(view.history);
  const asOf = Date.parse(view.history.as_of);
  const to = view.disconnected || view.now - asOf > maxAge ? view.now : asOf;
  const range = view.range || defaultRange(view.history.groups, to);
  const from = to - range;
  const groups = view.history.groups.map((g) => ({ name: g.name, ...during(g, from, to) }))
    .sort((a, b) => b.total.down - a.total.down || byName(a, b));
  const shown = view.showAll.timeline ? groups : groups.slice(0, maxGroups);
  return [
    h("div", { key: "range", class: "range" },
      h("label", {}, "Show the last ", h("select", { onchange: (e) => actions.range(Number(e.target.value)) },
        ranges.map(([ms, name]) => h("option", { value: ms, selected: ms === range }, name)))),
      h("small", {}, formatTime(from, view.now) + " to " + formatTime(to, view.now))),
    table("availability", "Availability of each group", ["Group", "Availability", "Downtime", "Timeline"], shown.map((g) =>
      row({ key: g.name, toggle: expander(view, actions, "periods " + g.name), details: () => periodTable(view, g) }, g.name,
        [percentage(g.total) || "No data", g.total.unknown >= range / 100 && g.total.unknown < range &&
          h("small", { class: "line" }, formatDuration(g.total.unknown) + " unknown")],
        g.total.down > 0 ? formatDuration(g.total.down) : g.total.unknown < range ? "None" : "No data", bar(view, g, from, to)))),
    showMore(actions, "timeline", groups.length - shown.length),
    legend(),
    s.groups.some((g) => g.runs_on) && h("p", { class: "quiet" }, "Groups that consist only of clones are not shown."),
    incidentTable(view, actions, groups),
  ];
}

// during returns the part of a history between two times. Its periods cover that range completely, and total has the
// milliseconds spent in each state. Time that the response does not cover is unknown.
function during(history, from, to) {
  const periods = [];
  const total = { up: 0, down: 0, stopped: 0, unknown: 0 };
  let at = from;
  const extend = (until, state, node) => {
    if (until <= at) return;
    const last = periods.at(-1);
    if (last?.state === state && last.node === node) last.to = until;
    else periods.push({ from: at, to: until, state, node });
    total[state] += until - at;
    at = until;
  };
  for (const p of history.periods) {
    extend(Math.min(Date.parse(p.from), to), "unknown", "");
    extend(Math.min(Date.parse(p.to), to), p.state, p.node || "");
  }
  extend(to, "unknown", "");
  return { periods, total, incidents: history.incidents.map((x) => ({ ...x, time: Date.parse(x.time) })).filter((x) => x.time >= from) };
}

// percentage formats the uptime as a share of uptime and downtime. It rounds down, so that only a group without downtime has 100%.
function percentage({ up, down }) {
  if (up + down === 0) return "";
  return down === 0 ? "100%" : (Math.floor(up * 1e5 / (up + down)) / 1e3).toFixed(3) + "%";
}

// defaultRange is the shortest range that shows all known history, but at most a day.
function defaultRange(all, now) {
  const oldest = Math.min(...all.map((x) => Date.parse(x.periods[0]?.from) || now));
  return Math.min(day, ranges.find(([ms]) => ms >= now - oldest)?.[0] ?? day);
}

const stateOf = (p) => states[p.state] + (p.node && " on " + p.node);

// bar draws the periods of a group with its incidents above them. The label of an incident occupies the space since the previous
// one, so labels cannot overlap, and the style sheet hides those that do not fit.
function bar(view, g, from, to) {
  const extent = (a, b) => [a, b].map((t) => Math.min(1, (t - from) / (to - from)));
  const label = (x) => kinds[x.kind].name + " at " + formatTime(x.time, view.now) + ", downtime " + formatDowntime(x);
  return h("div", { class: "chart", role: "img", "aria-label": "Timeline of " + g.name + ". Expand this row to read it as a table." },
    h("div", { class: "markers" }, g.incidents.map((x, i) =>
      h("span", { class: "marker " + x.kind, extent: extent(g.incidents[i - 1]?.time ?? from, x.time) },
        h("small", { class: formatDowntime(x).length > 6 && "long" }, formatDowntime(x)), h("b", { title: label(x) }, kinds[x.kind].symbol)))),
    h("div", { class: "bar" }, g.periods.map((p) =>
      h("span", { class: "period " + p.state, extent: extent(p.from, p.to),
        title: stateOf(p) + " from " + formatTime(p.from, view.now) + " for " + formatDuration(p.to - p.from) },
        h("span", {}, p.node || p.state)))),
    h("div", { class: "axis" }, h("span", {}, formatTime(from, view.now)), h("span", {}, formatTime((from + to) / 2, view.now)),
      h("span", {}, formatTime(to, view.now))));
}

const legend = () => h("ul", { key: "legend", class: "legend", "aria-hidden": "true" },
  Object.entries(states).map(([state, name]) => h("li", {}, h("span", { class: "period " + state }), name)),
  Object.entries(kinds).map(([kind, k]) => h("li", { class: kind }, h("b", {}, k.symbol), k.name)));

function periodTable(view, g) {
  return table("periods", "Timeline of " + g.name, ["From", "State", "Duration"], [...g.periods].reverse().map((p) =>
    row({}, formatTime(p.from, view.now), stateOf(p), formatDuration(p.to - p.from))));
}

function incidentTable(view, actions, groups) {
  const all = groups.flatMap((g) => g.incidents.map((x) => ({ ...x, group: g.name }))).sort((a, b) => b.time - a.time);
  const shown = view.showAll.incidents ? all : all.slice(0, maxIncidents);
  const nodes = (x) => x.from && x.node && x.from !== x.node ? "from " + x.from + " to " + x.node :
    x.node ? "on " + x.node : x.from && "last ran on " + x.from;
  return [
    h("h3", { key: "incidents-heading" }, "Failovers, switchovers and outages"),
    table("incidents", "Failovers, switchovers and outages", ["Group", "Event", "Nodes", "Downtime", "Running again"], shown.map((x) =>
      row({ kind: x.kind }, x.group, [h("b", { "aria-hidden": "true" }, kinds[x.kind].symbol + " "), kinds[x.kind].name], nodes(x), formatDowntime(x),
        x.kind === "ongoing" ? "Not yet" : formatTime(x.time, view.now)))) || h("p", { class: "quiet" }, "None are recorded for this period."),
    showMore(actions, "incidents", all.length - shown.length),
  ];
}
