// The top of the page: what is wrong, whether somebody must act, and what to do. The words are the daemon's headlines.
import { h } from "./dom.js";
import { code, todo } from "./sections.js";
import { age, clock, count, known, outage, sign, urge } from "./words.js";

const most = 3; // headlines, and conditions, before the rest is folded

// head is the first thing to read.
export function head(view, way) {
  const s = view.status;
  const [first, ...others] = s.headlines;
  const { level } = urge(first);
  if (view.silent && level === "good") return null; // not with a node that does not answer
  const more = (x, i) => h("article", { key: i, class: "trouble " + urge(x).level }, badge(x), h("h2", {}, x.text), told(view, x));
  const rest = told(view, first);
  return h("section", { key: "head", class: "head " + level, "aria-label": "Cluster health" },
    s.shadow && h("p", { key: "shadow", class: "shadow" }, "This cluster is in shadow mode: picket makes decisions but does not act on them. ",
      "This page shows what picket would have done. To see what is really running, run: ", h("kbd", {}, "picket shadow")),
    badge(first),
    h("h1", { key: "h1", class: first.text.length > 100 ? "long" : "" }, level === "good" && h("span", { class: "sign good", "aria-hidden": "true" }, sign(level)),
      h("span", {}, level === "good" ? first.text.replace(/^(all|the)\b/, (w) => w[0].toUpperCase() + w.slice(1)) : clauses(first))),
    level === "good" ? [rest, s.survives && h("p", {}, "The cluster survives " + s.survives.text + ".")] :
      rest.length > 0 && h("div", { key: "first", class: "trouble " + level }, rest),
    s.source !== "leader" && !view.silent && onward(way, "Another node may have newer information: "),
    some("headlines", others.map(more), most - 1, (n) => count(n, "more problem")),
    conditions(view), lately(view));
}

// badge says who has to do something, by a sign and in words.
function badge(x) {
  const { level, words } = urge(x);
  return words && h("p", { key: "badge", class: "badge " + level }, h("span", { "aria-hidden": "true" }, sign(level) + " "), words);
}

// told is what a headline has beside its text.
function told(view, x) {
  const since = known(x.since) && h("small", {}, " (" + age(Math.max(0, view.now - Date.parse(x.since))) + " ago)");
  const codes = (x.codes || []).map((c) => [" ", code(c)]);
  const action = x.act === "wait" ? [x.action && h("p", {}, x.action), ...todo("", x.risky)] : todo(x.action, x.risky); // waiting is no deed
  return [(x.detail || since) && h("p", {}, x.detail, codes, since), ...action].filter(Boolean);
}

// clauses lets a headline wrap between its cause and its impact rather than within either.
const clauses = (x) => x.cause && x.impact ?
  [h("span", { class: "clause" }, x.cause + ";"), " ", h("span", { class: "clause" }, x.impact)] : x.text;

// some shows the first of a list, and the others in a line that opens. That line is not worth it for one.
function some(key, list, n, words) {
  if (list.length <= n + 1) return list;
  return [list.slice(0, n), h("details", { key, class: "rest" }, h("summary", {}, words(list.length - n)), list.slice(n))];
}

// conditions are what else is not as it should be.
function conditions(view) {
  const list = (view.status.brief || view.status).conditions.filter((c) => !c.told);
  const level = (c) => ({ critical: "bad", warning: "warn" })[c.severity] || "off";
  const one = (c, i) => h("div", { key: c.code + c.subject + i, class: "condition" },
    h("span", { class: "sign " + level(c), "aria-hidden": "true" }, c.severity === "info" ? "i" : "!"),
    h("div", {}, h("p", {}, c.text, " ", code(c.code),
      known(c.since) && h("small", {}, " for " + age(view.now - Date.parse(c.since)))), todo(c.action)));
  return list.length > 0 && h("div", { key: "also", class: "conditions" }, h("h2", { class: "unseen" }, "Other warnings"),
    some("conditions", list.map(one), most, (n) => n + " more"));
}

// lately is what happened to services and is over.
function lately(view) {
  const one = (x, i) => h("p", { key: i }, x.text, h("small", {}, " (" + age(view.now - Date.parse(x.time)) + " ago",
    (x.last ?? x).down_ms > 0 && ", down for " + outage(x.last ?? x), x.count > 1 && ", " + x.count + " times in the last 24 hours",
    x.last?.down_ms < x.down_ms && ", the longest for " + outage(x), ")"));
  const list = (view.status.brief?.lately || view.status.lately).filter((x) => !x.told);
  return list.length > 0 && h("div", { key: "lately", class: "lately" }, h("h2", { class: "unseen" }, "Recent incidents"),
    some("earlier", list.map(one), most, (n) => count(n, "earlier incident")));
}

// onward offers the pages of the other nodes. It does not go there by itself: the page may ask nobody but its own node, so it
// cannot tell a dead node from a laptop that has lost its network, and would trade what it knows for the browser's error.
function onward(way, words) {
  const others = way.elsewhere ? way.elsewhere().others : [];
  return others.length > 0 && h("nav", { key: "onward", class: "onward", "aria-label": "Other nodes" }, h("span", {}, words),
    others.map((o) => h("a", { key: o.node, href: o.url, class: o.silent ? "doubtful" : "" }, o.node, o.silent && " (was not responding)")));
}

// gone says that the node does not answer, that what stands below is old, and where else to look.
export function gone(view, way) {
  const s = view.status;
  const here = way.elsewhere ? way.elsewhere() : {};
  const node = s ? s.node : here.node;
  return h("section", { key: "silent", class: "silent", "aria-label": "Connection lost" },
    h("h1", {}, node ? node + " is not responding" : "The cluster status is unavailable"),
    onward(way, here.carried ? "Continue with the same login on " : "Continue on ") || h("p", {}, "To check the cluster, run this on another node: ", h("kbd", {}, "picket status")),
    h("p", {}, view.silent.text, s && " The information below is from " + clock(s.as_of, view.now) + ", " +
      age(performance.now() - view.silent.since) + " ago."));
}
