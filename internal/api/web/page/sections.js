// The sections of the page. Each is a function from the known data (view) to descriptions of elements (dom.js). actions holds the
// handlers for the user's input (page.js).
import { advice, reasonCode } from "./advice.js";
import { h } from "./dom.js";
import { fold, groupRelatedEvents, problemKey } from "./folds.js";
import { expander, lines, row, showMore, stateLabel, table } from "./table.js";
import { degradedReplicas, formatCount, formatDuration, formatNames, formatTime, hasFailed, isKnownTime, isLastKnown, levelOfGroup,
  levelOfNode, virtualIPs, worstFirst } from "./words.js";

// factList shows a list of [name, value] pairs, and omits those that have no value.
const factList = (list) => h("dl", {}, list.filter(([, v]) => v).map(([k, v]) => h("div", {}, h("dt", {}, k), h("dd", {}, v))));

// foldedRows returns a row that summarizes several others, followed by those rows if it is expanded.
function foldedRows(view, actions, key, level, cells, memberRows) {
  const toggle = expander(view, actions, key);
  return [row({ key, kind: "fold " + level, toggle }, ...cells), toggle.open && memberRows()];
}

const nodeStates = { lost: "unreachable", fencing: "being fenced", left: "offline" };
const nodeState = (n) => Object.hasOwn(nodeStates, n.state) ? nodeStates[n.state] : n.state;

export function nodes(view, actions) {
  const s = view.status;
  const levelOf = (n) => levelOfNode(n, s.node);
  const renderRow = (n, kind = "") => {
    const key = "node " + n.name;
    const roles = [n.role, n.name === s.leader && "leader", !n.voter && "non-voting"].filter(Boolean).join(", ");
    return row({ key, kind: kind + levelOf(n), toggle: expander(view, actions, key),
      details: () => [nodeDetails(view, n), explanation(view, "node", n.name), actions.buttons("node", n)] },
    n.name, stateLabel(levelOf(n), nodeState(n) + (n.mode && n.mode !== "active" ? ", " + n.mode : "")), roles,
    lines([linkCount(n), n.ping && n.ping.reachable + " of " + n.ping.total + " ping targets"]), fencingMethods(n));
  };
  return table("nodes", "Nodes", ["Node", "State", "Role", "Links", "Fencing"],
    fold(worstFirst(s.nodes, levelOf), (n) => levelOf(n) === "good" ? "" : n.name).map(({ key, members }) => !key ? renderRow(members[0]) :
      foldedRows(view, actions, "nodes " + key, "good",
        [members.length + " nodes", stateLabel("good", "online"), formatNames(members.map((n) => n.name), 6)],
        () => members.map((n) => renderRow(n, "member ")))));
}

// linkCount counts interfaces, because the serving node's own entry has a link to every peer on each of them.
function linkCount(n) {
  const count = (links) => new Set(links.map((l) => l.interface)).size;
  return count(n.links.filter((l) => l.state === "up")) + " of " + count(n.links) + " up";
}

const deviceStates = { ok: "ready", unproven: "not verified" };
const deviceState = (f) => Object.hasOwn(deviceStates, f.state) ? deviceStates[f.state] : f.state;

function fencingMethods(n) {
  const list = n.fence.map((f) => f.device + " " + deviceState(f));
  if (n.watchdog) list.push(n.watchdog.admissible ? "watchdog ready" : "watchdog not usable for fencing");
  return list.join(", ") || (n.role === "witness" || n.role === "replica" ? "not needed" : "not configured");
}

const ago = (ms) => ms < 0 ? "never" : formatDuration(ms) + " ago";

function nodeDetails(view, n) {
  const w = n.watchdog;
  return [
    table("links", "Links of " + n.name, ["Interface", "State", "Peer", "Address", "Last heartbeat"], n.links.map((l) =>
      row({}, l.interface, stateLabel(l.state === "up" ? "good" : "bad", l.state === "dead" ? "down" : l.state), l.peer, l.addr, ago(l.age_ms)))),
    factList([
      ["Last joined", isKnownTime(n.since) && formatTime(n.since, view.now)],
      ["Last heartbeat", n.name !== view.status.node && ago(n.age_ms)],
      ["Unreachable ping targets", n.ping && (n.ping.missing || []).join(", ")],
      ["Raft log lag", n.behind > 16 && formatCount(n.behind, "entry", "entries")],
      ...n.fence.map((f) => ["Fence device " + f.device, [
        stateLabel(f.state === "ok" ? "good" : "bad", deviceState(f)), " ", f.text,
        isKnownTime(f.checked) && h("small", {}, " checked " + ago(f.age_ms) + " by " + f.by),
        f.untested && h("small", { class: "line" }, "This device has never powered off the node. To test it, run: ", h("kbd", {}, "picket fence drill " + n.name))]]),
      ["Watchdog", w && [w.identity || w.device, " ", stateLabel(w.admissible ? "good" : "bad", w.admissible ?
        "can fence the node " + w.bound_s.toFixed(1) + " s after its last lease renewal" : "not usable for fencing"),
      w.doubts.map((d) => h("small", { class: "line" }, d.text))]],
      ["Version", n.version],
    ])];
}

// explanation shows the output of picket why, which is requested when a row is expanded and again after each change.
function explanation(view, kind, name) {
  const e = view.details.get(kind + " " + name);
  if (!e) return h("p", { class: "quiet" }, "Loading the explanation…");
  if (e.error) return h("p", { class: "quiet" }, e.error);
  // Owning a group does not imply serving it, so that verdict has no sign.
  const level = { chosen: "good", eligible: "off", excluded: "warn", waits: "busy", critical: "bad", warning: "warn" };
  // A node's links are omitted, because nodeDetails already shows them.
  const list = [...(e.parts || []), ...(e.lines || [])].filter((l) => e.kind !== "node" || !l.name.startsWith("link "));
  return h("div", { class: "explained" },
    h("p", {}, h("b", {}, e.verdict), " ", reasonCode(e.code)), advice(e.remedy, e.action),
    table("reasons", "Explanation for " + name, ["Subject", "Result", "Reason"], list.map((l) =>
      row({}, l.name, stateLabel(level[l.verdict] || "plain", l.verdict), l.text))),
    (e.failed_actions || []).map((a) => failedAction(view, name, a)));
}

// failedAction shows the output of a failure, which the daemon sends only to root and operators.
function failedAction(view, group, a) {
  const heading = `${a.action} of ${a.resource} failed on ${formatNames(a.nodes)}`;
  return h("div", { class: "failed-action" },
    h("p", {}, h("b", {}, heading), " (", formatTime(a.time, view.now), ")", a.recovered && ", and has worked since"),
    a.output ? h("pre", { tabindex: 0, role: "group", "aria-label": heading }, a.output.join("\n")) :
      h("p", { class: "quiet" }, "To see its output, run ", h("kbd", {}, "picket why " + group), " on a node, as root or an operator."));
}

const maxRows = 25; // rows that are shown until the user requests all

// groups lists the groups that have a problem first, with one row for each cause. Search results are never folded.
export function groups(view, actions) {
  const all = view.status.groups;
  const query = view.search.groups.toLowerCase();
  const matches = (g) => !query || [g.name, g.owner, stateOf(g), reasonOf(g), ...virtualIPs(g), ...g.resources.map((r) => r.id)]
    .some((t) => t.toLowerCase().includes(query));
  const found = worstFirst(all.filter(matches), levelOfGroup);
  const renderRow = (g, kind = "", why = reasonOf(g)) => {
    const key = "group " + g.name;
    return row({ key, kind: kind + levelOfGroup(g), toggle: expander(view, actions, key), parts: resourceRows(g, view.open.has(key)),
      details: () => [groupDetails(view, g), replicas(g), explanation(view, "group", g.name), actions.buttons("group", g)] },
    g.name, stateLabel(levelOfGroup(g), stateOf(g)), activeNode(g), serviceLabel(g), firstFew(virtualIPs(g)),
    lines([g.runs_on ? "this group consists only of clones" : why, ...replicaProblems(g)]));
  };
  const renderFold = (key, members) => {
    const level = levelOfGroup(members[0]);
    const shared = level !== "good" && members.every((g) => reasonOf(g) === reasonOf(members[0]));
    const details = level === "good" ? describePlacement(members) :
      lines([formatNames(members.map((g) => g.name)), (shared ? "" : members[0].name + ": ") + reasonOf(members[0])]);
    return foldedRows(view, actions, "groups " + key, level,
      [members.length + " groups", stateLabel(level, stateOf(members[0])), "", serviceLabel(members[0]), details],
      () => members.map((g) => renderRow(g, "member ", shared ? "" : reasonOf(g))));
  };
  const isDegraded = (g) => g.resources.some(hasFailed) || degradedReplicas(g).length > 0;
  const foldKey = (g) => levelOfGroup(g) === "good" ? "" : isDegraded(g) && g.state === "running" ? g.name : problemKey(g);
  const limit = view.showAll.groups ? found.length : maxRows;
  return [
    (all.length > 10 || query) && searchBox(view, actions, "groups", "Search by name, node, address or reason", found.length, all.length),
    table("groups", "Resource groups", ["Group", "State", "Node", "Clients", "Virtual IPs", "Details"],
      query ? found.slice(0, limit).map((g) => renderRow(g)) :
        fold(found, foldKey).map(({ key, members }) => key ? renderFold(key, members) : renderRow(members[0]))),
    query && showMore(actions, "groups", found.length - limit),
    !all.length && h("p", { class: "quiet" }, "No resource groups are configured. To apply a cluster configuration, run: ", h("kbd", {}, "picket apply FILE")),
  ];
}

// reasonOf explains the state of a group. If it runs without being served, that matters more than why it runs where it does.
const reasonOf = (g) => g.state === "running" && !isLastKnown(g) && g.service && g.service.state !== "served" ? g.service.evidence : g.reason.text;

const stateOf = (g) => isLastKnown(g) ? "unknown" : g.runs_on ? "running" : g.state === "held" ? "blocked (held)" : g.state;

function activeNode(g) {
  if (g.runs_on) return formatNames(g.runs_on);
  return g.owner && (g.state === "held" || isLastKnown(g) ? "was on " : "") + g.owner;
}

// firstFew shortens a long list. The expanded row has all of it.
const firstFew = (list) => lines(list.length > 4 ? [...list.slice(0, 3), "and " + (list.length - 3) + " more"] : list);

// describePlacement summarizes on which nodes the groups run.
function describePlacement(list) {
  const owners = [...new Set(list.map((g) => g.owner))].sort();
  return owners.length > 5 ? "on " + owners.length + " nodes" :
    owners.map((o) => list.filter((g) => g.owner === o).length + " on " + o).join(", ");
}

const replicaProblems = (g) => degradedReplicas(g).map((c) =>
  "the replica of " + c.resource + " on " + c.node + (c.cost ? " is out of sync" : " has failed"));

function replicas(g) {
  const level = (c) => c.state === "failed" || c.state === "lost" ? "bad" : c.cost ? "warn" : c.state === "ready" && !c.unverified ? "good" : "off";
  const label = (c) => c.primary ? "primary" : c.state !== "ready" ? c.state : c.cost ? "out of sync" : c.unverified ? "unverified" : c.state;
  return table("copies", "Replicas of " + g.name, ["Replica", "State", "Node", "Details"], (g.copies || []).map((c) =>
    row({}, c.resource, stateLabel(level(c), label(c)), c.node, c.text)));
}

function searchBox(view, actions, list, label, found, total) {
  return h("div", { key: "find", class: "find", role: "search", "aria-label": list },
    h("input", { type: "text", "aria-label": label, placeholder: label, autocomplete: "off",
      oninput: (e) => actions.search(list, e.target.value) }),
    h("small", { role: "status" }, view.search[list] && found + " of " + total));
}

const groupDetails = (view, g) => factList([
  ["Clients", g.service?.evidence],
  ["Last change", isKnownTime(g.since) && formatTime(g.since, view.now)],
  ["Requested state", g.wanted],
  ["Virtual IPs", virtualIPs(g).join(", ")],
  ["Failover", g.proof && `does not require fencing (proof: ${g.proof})`],
]);

const maxResources = 8;
const resourceLevels = new Map([["running", "good"], ["failed", "bad"], ["stopped", "off"], ["unknown", "unknown"]]);

// resourceRows returns a row for each resource. Unless the group is expanded, a long list is shortened, but keeps the failures.
function resourceRows(g, isExpanded) {
  const shown = g.resources.filter((r, i) => isExpanded || i < maxResources || hasFailed(r));
  const rows = shown.map((r) => {
    const state = r.state !== "running" ? r.state : hasFailed(r) ? "failed" : isLastKnown(g) || g.state === "held" ? "unknown" : r.state;
    return [r.id, stateLabel(hasFailed(r) ? "bad" : resourceLevels.get(state) ?? "busy", state),
      r.failure ? "failed on " + r.failure.node + (r.failure.text ? ": " + r.failure.text : "") : r.text];
  });
  return shown.length < g.resources.length ? [...rows, ["and " + (g.resources.length - shown.length) + " more", "", ""]] : rows;
}

// serviceLabel says whether the clients of a group are served. An older daemon does not report that.
function serviceLabel({ service }) {
  if (service?.state === "served") return stateLabel("good", "served");
  return service?.state === "not-served" ? stateLabel(service.outage ? "bad" : "off", "not served") : stateLabel("unknown", "unknown");
}

// faultTolerance shows whether the cluster would tolerate the failure of each node, and a forecast for the selected nodes.
export function faultTolerance(view, actions) {
  const survives = view.status.survives;
  const byNode = new Map((survives ? survives.nodes : []).map((n) => [n.node, n]));
  const f = view.forecast;
  const outcome = (x) => x.ok ? "failure is tolerated" : !x.down?.length ? "failure is not tolerated" :
    (x.down.length > 3 ? x.down.length + " groups" : formatNames(x.down)) + " would be down";
  return [
    h("p", { class: "survives" }, survives ? ["The cluster survives ", h("b", {}, survives.text), "."] :
      "No forecast is available, because it requires a leader."),
    survives && h("fieldset", {}, h("legend", {}, "Simulate a node failure"), view.status.nodes.map((n) => {
      const x = byNode.get(n.name);
      return h("label", { key: n.name }, h("input", { type: "checkbox", checked: view.lose.has(n.name),
        onchange: (e) => actions.lose(n.name, e.target.checked) }), " ", h("b", {}, n.name), " ",
      x ? stateLabel(x.ok ? "good" : "bad", outcome(x)) : h("small", {}, nodeState(n)));
    }), h("label", { class: "with-devices" }, h("input", { type: "checkbox", checked: view.noProof,
      onchange: (e) => actions.noProof(e.target.checked) }), " Assume that the fence devices of the selected nodes fail too")),
    survives && failureReasons(survives.nodes).map(([text, members]) => h("p", { key: "r" + members[0], class: "quiet" },
      h("b", {}, "If " + (members.length > 1 ? "any of " : "") + formatNames(members) + " failed: "), text)),
    view.lose.size > 0 && h("div", { key: "forecast", class: "forecast", "aria-live": "polite" }, !f ? "Running the simulation…" :
      f.error ? f.error : forecast(f)),
  ];
}

// failureReasons lists each reason why a failure would not be tolerated, with the nodes to which it applies.
function failureReasons(nodes) {
  const byReason = new Map();
  for (const n of nodes) if (!n.ok && n.reason) byReason.set(n.reason.text, [...(byReason.get(n.reason.text) || []), n.node]);
  return [...byReason];
}

function forecast(f) {
  const q = f.quorum;
  const bad = f.down.length > 0 || !q.ok;
  return [
    h("p", {}, stateLabel(bad ? "bad" : "good", !q.ok ? "The cluster would lose quorum: " + q.left + " of " + q.voters +
      " votes would remain, and it needs " +
      q.needed : f.down.length ? formatNames(f.down, 6) + " would be down" : "All running groups would keep running or fail over")),
    h("ol", {}, f.steps.map((s, i) => h("li", { key: i }, s.text))),
  ];
}

const evidenceKinds = { "power-off": "Power-off", watchdog: "Watchdog", rebooted: "Reboot", human: "Manual confirmation" };

export function fences(view, actions) {
  const list = view.fences;
  if (!list) return h("p", { class: "quiet" }, "Loading…");
  if (!list.length) return h("p", { class: "quiet" }, "No node has been fenced.");
  const newest = [...list].reverse();
  const limit = view.showAll.fences ? newest.length : 5;
  const details = (f) => [factList([
    ["Method", Object.hasOwn(evidenceKinds, f.evidence) ? evidenceKinds[f.evidence] : f.evidence],
    ["Evidence", f.evidence_text],
    ["Operator", [f.operator, f.reason].filter(Boolean).join(": ")],
    ["Watchdog fencing", f.state === "open" && f.bound_s > 0 && "completes " + f.bound_s.toFixed(1) + " s after the last lease renewal"],
    ["Ended", isKnownTime(f.closed) && formatTime(f.closed, view.now)],
    ["Fencing test", f.drill && [f.drill.state, " ", f.drill.text]],
  ]), table("attempts", "Attempts to fence " + f.node, ["Device", "Result", "Run by", "Duration", "Details"], f.attempts.map((a) =>
    row({}, a.device, a.outcome === "off" || a.outcome === "on" ? "powered " + a.outcome : a.outcome, a.executor,
      a.took_ms > 0 && formatDuration(a.took_ms), a.text)))];
  return [table("fences", "Fencing history", ["Node", "Result", "Started", "Original cause"], newest.slice(0, limit).map((f) => {
    const key = "fence " + f.intent;
    const level = f.state === "open" ? "bad" : f.state === "confirmed" ? "good" : "off";
    return row({ key, kind: level, toggle: expander(view, actions, key), details: () => details(f) }, f.node,
      stateLabel(level, f.state === "open" ? "not confirmed" : f.state === "confirmed" ? "completed" : f.state),
      isKnownTime(f.opened) && formatTime(f.opened, view.now), f.drill ? "fencing test requested by " + f.operator : f.text);
  })), showMore(actions, "fences", newest.length - limit)];
}

// subjectPrefix returns a prefix that names the group or node of an event, unless the event's text already does.
function subjectPrefix(e) {
  const name = e.group || e.node;
  return name && !e.text.includes(name) && name + ": ";
}

export function events(view, actions) {
  const query = view.search.events.toLowerCase();
  const day = view.events.filter((e) => view.now - e.at < 86400e3);
  const found = !query ? day : day.filter((e) => [e.kind, e.node, e.group, e.text, e.code].some((t) => t && t.toLowerCase().includes(query)));
  const list = query ? found.map((e) => [e]).reverse() : groupRelatedEvents(found);
  const limit = view.showAll.events ? 1000 : maxRows;
  const cells = (e, ...extra) => [h("time", { datetime: e.time }, formatTime(e.time, view.now)), e.kind,
    [subjectPrefix(e), e.text, " ", reasonCode(e.code), extra]];
  const renderRow = (e, kind = "") => row({ key: e.key, kind: kind + (e.fresh ? "fresh" : "") }, ...cells(e));
  const renderSeries = (members) => foldedRows(view, actions, "events " + members.at(-1).key, "", // The oldest event stays the same while more arrive.
    cells(members[0], " ", h("span", { class: "count" }, members.length + " similar events since " + formatTime(members.at(-1).time, view.now))),
    () => members.map((e) => renderRow(e, "member ")));
  return [
    (day.length > 10 || query) && searchBox(view, actions, "events", "Search events", found.length, day.length),
    table("events", "Events", ["Time", "Type", "Message"],
      list.slice(0, limit).map((members) => members.length > 1 ? renderSeries(members) : renderRow(members[0]))),
    !day.length && h("p", { class: "quiet" }, "There were no events in the last 24 hours."),
    !view.showAll.events && showMore(actions, "events", Math.min(list.length, 1000) - limit),
  ];
}
