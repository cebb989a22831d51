// The top of the page, which shows the daemon's headlines: what is wrong, whether an operator must act, and what to do.
import { advice, deadline, labeled, reasonCode } from "./advice.js";
import { h } from "./dom.js";
import { formatCount, formatDowntime, formatDuration, formatTime, isKnownTime, sign, urgencyOf } from "./words.js";

const maxShown = 3; // entries that each list shows before the rest are collapsed

// healthSummary shows the headlines, the other warnings and the recent incidents.
export function healthSummary(view, transport) {
  const s = view.status;
  const [first, ...others] = s.headlines;
  const { level } = urgencyOf(first);
  if (view.disconnected && level === "good") return null; // A stale status must not claim that the cluster is healthy.
  const renderHeadline = (x, i) => h("article", { key: i, class: "trouble " + urgencyOf(x).level }, badge(x), h("h2", {}, x.text),
    headlineDetails(view, x));
  const rest = headlineDetails(view, first);
  return h("section", { key: "head", class: "head " + level, "aria-label": "Cluster health" },
    s.shadow && h("p", { key: "shadow", class: "shadow" }, "This cluster is in shadow mode: picket makes decisions but does not act on them. ",
      "This page shows what picket would have done. To see what is really running, run: ", h("kbd", {}, "picket shadow")),
    badge(first),
    h("h1", { key: "h1", class: first.text.length > 100 ? "long" : "" }, level === "good" && h("span", { class: "sign good", "aria-hidden": "true" }, sign(level)),
      h("span", {}, level === "good" ? first.text.replace(/^(all|the)\b/, (w) => w[0].toUpperCase() + w.slice(1)) : clauses(first))),
    level === "good" ? [rest, s.survives && h("p", {}, "The cluster survives " + s.survives.text + ".")] :
      rest.length > 0 && h("div", { key: "first", class: "trouble " + level }, rest),
    s.source !== "leader" && !view.disconnected && peerNav(transport, "Another node may have newer information: "),
    collapseAfter("headlines", others.map(renderHeadline), maxShown - 1, (n) => formatCount(n, "more problem")),
    conditions(view), recentIncidents(view));
}

// badge shows the urgency of a headline as a sign and a label.
function badge(x) {
  const { level, label } = urgencyOf(x);
  return label && h("p", { key: "badge", class: "badge " + level }, h("span", { "aria-hidden": "true" }, sign(level) + " "), label);
}

// headlineDetails shows the parts of a headline other than its text: the causes, the deadline, the remedy, the codes and the age.
function headlineDetails(view, x) {
  const since = isKnownTime(x.since) && h("small", {}, formatDuration(Math.max(0, view.now - Date.parse(x.since))) + " ago");
  const codes = (x.codes || []).map((c) => [reasonCode(c), " "]);
  return [labeled("why", x.act === "none" ? "Details" : "Why", x.why || []), deadline(view, x), ...advice(x.remedy, x.action, x.act === "wait"),
    (since || codes.length > 0) && h("p", { class: "codes" }, codes, since)].filter(Boolean);
}

// clauses lets a headline wrap between its cause and its impact rather than within either.
const clauses = (x) => x.cause && x.impact ?
  [h("span", { class: "clause" }, x.cause + ";"), " ", h("span", { class: "clause" }, x.impact)] : x.text;

// collapseAfter shows the first n items of a list, and puts the rest in an expandable element whose label is moreLabel(count). A
// single remaining item is not collapsed, because that would save no space.
function collapseAfter(key, list, n, moreLabel) {
  if (list.length <= n + 1) return list;
  return [list.slice(0, n), h("details", { key, class: "rest" }, h("summary", {}, moreLabel(list.length - n)), list.slice(n))];
}

// conditions shows the current problems that no headline covers.
function conditions(view) {
  const list = (view.status.brief || view.status).conditions.filter((c) => !c.told);
  const level = (c) => ({ critical: "bad", warning: "warn" })[c.severity] || "off";
  const renderItem = (c, i) => h("div", { key: c.code + c.subject + i, class: "condition" },
    h("span", { class: "sign " + level(c), "aria-hidden": "true" }, c.severity === "info" ? "i" : "!"),
    h("div", {}, h("p", {}, c.text, " ", reasonCode(c.code),
      isKnownTime(c.since) && h("small", {}, " for " + formatDuration(view.now - Date.parse(c.since)))),
    c.action && advice(c.problem?.remedy, c.action)));
  return list.length > 0 && h("div", { key: "also", class: "conditions" }, h("h2", { class: "unseen" }, "Other warnings"),
    collapseAfter("conditions", list.map(renderItem), maxShown, (n) => n + " more"));
}

// recentIncidents shows the incidents that have ended and that no headline covers.
function recentIncidents(view) {
  const renderItem = (x, i) => h("p", { key: i }, x.text, h("small", {}, " (" + formatDuration(view.now - Date.parse(x.time)) + " ago",
    ((x.last ?? x).down_ms > 0 || (x.last ?? x).most_ms > 0) && ", down for " + formatDowntime(x.last ?? x),
    x.count > 1 && ", " + x.count + " times in the last 24 hours",
    x.last?.down_ms < x.down_ms && ", the longest for " + formatDowntime(x), ")"));
  const list = (view.status.brief?.lately || view.status.lately).filter((x) => !x.told);
  return list.length > 0 && h("div", { key: "lately", class: "lately" }, h("h2", { class: "unseen" }, "Recent incidents"),
    collapseAfter("earlier", list.map(renderItem), maxShown, (n) => formatCount(n, "earlier incident")));
}

// peerNav shows links to the web UI of the other nodes. It never navigates automatically: the page may contact only its own node,
// so it cannot distinguish a failed node from a browser that has lost its network connection. In the second case, navigating would
// replace the last known status with the browser's error page.
function peerNav(transport, intro) {
  const others = transport.peerLinks ? transport.peerLinks().others : [];
  return others.length > 0 && h("nav", { key: "onward", class: "onward", "aria-label": "Other nodes" }, h("span", {}, intro),
    others.map((o) => h("a", { key: o.node, href: o.url, class: o.silent ? "doubtful" : "" }, o.node, o.silent && " (was not responding)")));
}

// disconnectedNotice reports that the node is not responding, how old the information below is, and where to get a current status.
export function disconnectedNotice(view, transport) {
  const s = view.status;
  const peers = transport.peerLinks ? transport.peerLinks() : {};
  const node = s ? s.node : peers.node;
  return h("section", { key: "silent", class: "silent", "aria-label": "Connection lost" },
    h("h1", {}, node ? node + " is not responding" : "The cluster status is unavailable"),
    peerNav(transport, peers.hasPass ? "Continue with the same login on " : "Continue on ") ||
      h("p", {}, "To check the cluster, run this on another node: ", h("kbd", {}, "picket status")),
    h("p", {}, view.disconnected.text, s && " The information below is from " + formatTime(s.as_of, view.now) + ", " +
      formatDuration(performance.now() - view.disconnected.since) + " ago."));
}
