// The sections of the page. Each is a function from the known data (view) to descriptions of elements (dom.js). act holds the
// handlers for the user's input (page.js).
import { h } from "./dom.js";
import { fold, stories, trouble } from "./folds.js";
import { expander, row, showMore, table } from "./table.js";
import { age, clock, count, known, levelOfGroup, levelOfNode, names, sign, virtualIPs, wanting, worstFirst } from "./words.js";

const mark = (level, word) => h("span", { class: "mark " + level },
  h("span", { class: "sign", "aria-hidden": "true" }, sign(level)), h("span", {}, word));

// todo shows the recommended action prominently, and the last resort with a warning. Only headlines have separate fields for the
// two, so any other action that names a dangerous command gets the warning as a whole.
export function todo(action, risky) {
  if (!risky && /\bpicket (fence confirm|group accept-loss|witness overrule)\b/.test(action)) {
    return [h("p", { class: "risky" }, h("span", { class: "danger" }, "Includes a command that can destroy data"), " ", typed(action))];
  }
  return [
    action && h("p", { class: "todo" }, h("b", {}, "What to do: "), typed(action)),
    risky && h("p", { class: "risky" }, h("span", { class: "danger" }, "Can destroy data"), " ", typed(risky)),
  ].filter(Boolean);
}

// Naming the subcommands tells a command from a sentence about picket. One that is missing here is merely shown as plain text.
const command = /(?<=^|: )picket (alerts|apply|ca|config|doctor|events|fence|group|key|node|reload|status|support|token|upgrade|why|witness)\b[^;:]*$/;

// typed displays a command at the end of a text in a monospace font, so that one click selects it.
function typed(text) {
  const i = text.search(command);
  return i < 0 ? text : [text.slice(0, i), h("kbd", {}, text.slice(i))];
}

export const code = (c) => c && h("code", { title: "picket explain " + c }, c);

const lines = (list) => list.filter(Boolean).map((x) => h("span", { class: "line" }, x));

// facts is a list of names and values; what has no value is left out.
const facts = (list) => h("dl", {}, list.filter(([, v]) => v).map(([k, v]) => h("div", {}, h("dt", {}, k), h("dd", {}, v))));

// folded is one row that stands for many, followed by those rows if it is expanded.
function folded(view, act, key, level, cells, members) {
  const toggle = expander(view, act, key);
  return [row({ key, kind: "fold " + level, toggle }, ...cells), toggle.open && members()];
}

const nodeStates = { lost: "unreachable", fencing: "being fenced", left: "offline" };
const nodeState = (n) => Object.hasOwn(nodeStates, n.state) ? nodeStates[n.state] : n.state;

export function nodes(view, act) {
  const s = view.status;
  const levelOf = (n) => levelOfNode(n, s.node);
  const one = (n, kind = "") => {
    const key = "node " + n.name;
    const up = n.links.filter((l) => l.state === "up").length;
    const roles = [n.role, n.name === s.leader && "leader", !n.voter && "non-voting"].filter(Boolean).join(", ");
    return row({ key, kind: kind + levelOf(n), toggle: expander(view, act, key),
      details: () => [aboutNode(view, n), explained(view, n.name), act.buttons("node", n)] },
    n.name, mark(levelOf(n), nodeState(n) + (n.mode && n.mode !== "active" ? ", " + n.mode : "")), roles,
    lines([up + " of " + n.links.length + " up", n.ping && n.ping.reachable + " of " + n.ping.total + " ping targets"]), fencingMethods(n));
  };
  return table("nodes", "Nodes", ["Node", "State", "Role", "Links", "Fencing"],
    fold(worstFirst(s.nodes, levelOf), (n) => levelOf(n) === "good" ? "" : n.name).map(({ key, of }) => !key ? one(of[0]) :
      folded(view, act, "nodes " + key, "good", [of.length + " nodes", mark("good", "online"), names(of.map((n) => n.name), 6)],
        () => of.map((n) => one(n, "member ")))));
}

const deviceStates = { ok: "ready", unproven: "not verified" };
const deviceState = (f) => Object.hasOwn(deviceStates, f.state) ? deviceStates[f.state] : f.state;

function fencingMethods(n) {
  const list = n.fence.map((f) => f.device + " " + deviceState(f));
  if (n.watchdog) list.push(n.watchdog.admissible ? "watchdog ready" : "watchdog not usable for fencing");
  return list.join(", ") || (n.role === "witness" ? "not needed" : "not configured");
}

const ago = (ms) => ms < 0 ? "never" : age(ms) + " ago";

function aboutNode(view, n) {
  const w = n.watchdog;
  return [
    table("links", "Links of " + n.name, ["Interface", "State", "Peer", "Address", "Last heartbeat"], n.links.map((l) =>
      row({}, l.interface, mark(l.state === "up" ? "good" : "bad", l.state === "dead" ? "down" : l.state), l.peer, l.addr, ago(l.age_ms)))),
    facts([
      ["Last joined", known(n.since) && clock(n.since, view.now)],
      ["Last heartbeat", n.name !== view.status.node && ago(n.age_ms)],
      ["Unreachable ping targets", n.ping && (n.ping.missing || []).join(", ")],
      ["Raft log lag", n.behind > 16 && count(n.behind, "entry", "entries")],
      ...n.fence.map((f) => ["Fence device " + f.device, [
        mark(f.state === "ok" ? "good" : "bad", deviceState(f)), " ", f.text,
        known(f.checked) && h("small", {}, " checked " + ago(f.age_ms) + " by " + f.by),
        f.untested && h("small", { class: "line" }, "This device has never powered off the node. To test it, run: ", h("kbd", {}, "picket fence drill " + n.name))]]),
      ["Watchdog", w && [w.identity || w.device, " ", mark(w.admissible ? "good" : "bad", w.admissible ?
        "can fence the node " + w.bound_s.toFixed(1) + " s after its last lease renewal" : "not usable for fencing"),
      w.doubts.map((d) => h("small", { class: "line" }, d.text))]],
      ["Version", n.version],
    ])];
}

// explained shows the output of picket why, which is requested when a row is expanded and again after each change.
function explained(view, name) {
  const e = view.why.get(name);
  if (!e) return h("p", { class: "quiet" }, "Loading the explanation…");
  if (e.error) return h("p", { class: "quiet" }, e.error);
  const level = { owner: "good", chosen: "good", eligible: "off", excluded: "warn", waits: "busy", critical: "bad", warning: "warn" };
  const list = [...(e.parts || []), ...(e.lines || [])].filter((l) => e.kind !== "node" || !l.name.startsWith("link ")); // shown above
  return h("div", { class: "explained" },
    h("p", {}, h("b", {}, e.verdict), " ", code(e.code)), todo(e.action),
    table("reasons", "Explanation for " + name, ["Subject", "Result", "Reason"], list.map((l) =>
      row({}, l.name, mark(level[l.verdict] || "plain", l.verdict), l.text))));
}

const many = 25; // rows that are shown until the user requests all

// groups lists the groups that have a problem first, with one row for each cause. Search results are never folded.
export function groups(view, act) {
  const all = view.status.groups;
  const want = view.find.groups.toLowerCase();
  const hit = (g) => !want || [g.name, g.owner, stateOf(g), g.reason.text, ...virtualIPs(g), ...g.resources.map((r) => r.id)]
    .some((t) => t.toLowerCase().includes(want));
  const found = worstFirst(all.filter(hit), levelOfGroup);
  const one = (g, kind = "", why = g.reason.text) => {
    const key = "group " + g.name;
    return row({ key, kind: kind + levelOfGroup(g), toggle: expander(view, act, key),
      details: () => [aboutGroup(view, g), replicas(g), explained(view, g.name), act.buttons("group", g)] },
    g.name, mark(levelOfGroup(g), stateOf(g)), activeNode(g), firstFew(virtualIPs(g)), firstFew(g.resources.map((r) => r.id)),
    lines([g.runs_on ? "this group consists only of clones" : why, ...failures(g)]));
  };
  const several = (key, of) => {
    const level = levelOfGroup(of[0]);
    const shared = level !== "good" && of.every((g) => g.reason.text === of[0].reason.text);
    const details = level === "good" ? spread(of) :
      lines([names(of.map((g) => g.name)), (shared ? "" : of[0].name + ": ") + of[0].reason.text]);
    return folded(view, act, "groups " + key, level, [of.length + " groups", mark(level, stateOf(of[0])), details],
      () => of.map((g) => one(g, "member ", shared ? "" : g.reason.text)));
  };
  const kind = (g) => levelOfGroup(g) === "good" ? "" : failures(g).length && g.state === "running" ? g.name : trouble(g);
  const most = view.all.groups ? found.length : many;
  return [
    (all.length > 10 || want) && finder(view, act, "groups", "Search by name, node, address or reason", found.length, all.length),
    table("groups", "Resource groups", ["Group", "State", "Node", "Virtual IPs", "Resources", "Details"],
      want ? found.slice(0, most).map((g) => one(g)) : fold(found, kind).map(({ key, of }) => key ? several(key, of) : one(of[0]))),
    want && showMore(act, "groups", found.length - most),
    !all.length && h("p", { class: "quiet" }, "No resource groups are configured. To apply a cluster configuration, run: ", h("kbd", {}, "picket apply FILE")),
  ];
}

const stateOf = (g) => levelOfGroup(g) === "unknown" ? "unknown" : g.runs_on ? "running" : g.state === "held" ? "blocked (held)" : g.state;

function activeNode(g) {
  if (g.runs_on) return names(g.runs_on);
  return g.owner && (g.state === "held" || levelOfGroup(g) === "unknown" ? "was on " : "") + g.owner;
}

// firstFew shortens a long list. The expanded row has all of it.
const firstFew = (list) => lines(list.length > 4 ? [...list.slice(0, 3), "and " + (list.length - 3) + " more"] : list);

// spread says where groups run.
function spread(list) {
  const owners = [...new Set(list.map((g) => g.owner))].sort();
  return owners.length > 5 ? "on " + owners.length + " nodes" :
    owners.map((o) => list.filter((g) => g.owner === o).length + " on " + o).join(", ");
}

const failures = (g) => [...g.resources.filter((r) => r.state === "failed").map((r) => r.id + " failed" + (r.text ? ": " + r.text : "")),
  ...wanting(g).map((c) => "the replica of " + c.resource + " on " + c.node + (c.cost ? " is out of sync" : " has failed"))];

function replicas(g) {
  const level = (c) => c.state === "failed" || c.state === "lost" ? "bad" : c.cost ? "warn" : c.state === "ready" ? "good" : "off";
  return table("copies", "Replicas of " + g.name, ["Replica", "State", "Node", "Details"], (g.copies || []).map((c) =>
    row({}, c.resource, mark(level(c), c.primary ? "primary" : c.cost && c.state === "ready" ? "out of sync" : c.state), c.node, c.text)));
}

function finder(view, act, what, label, found, all) {
  return h("div", { key: "find", class: "find", role: "search", "aria-label": what },
    h("input", { type: "text", "aria-label": label, placeholder: label, autocomplete: "off",
      oninput: (e) => act.find(what, e.target.value) }),
    h("small", { role: "status" }, view.find[what] && found + " of " + all));
}

function aboutGroup(view, g) {
  const level = { running: "good", failed: "bad", stopped: "off", unknown: "unknown" };
  const failure = (f) => f && "failed on " + f.node + (f.text ? ": " + f.text : "");
  return [
    facts([
      ["Last change", known(g.since) && clock(g.since, view.now)],
      ["Requested state", g.wanted],
      ["Virtual IPs", virtualIPs(g).join(", ")],
      ["Failover", g.proof === "expiry" && "does not require fencing (proof: expiry)"],
    ]),
    table("resources", "Resources of " + g.name, ["Resource", "State", "Details"], g.resources.map((r) =>
      row({}, r.id, mark(level[r.state] || "busy", r.state), r.text || failure(r.failure)))),
  ];
}

// loss shows whether the cluster would tolerate the failure of each node, and a forecast for the selected nodes.
export function loss(view, act) {
  const p = view.status.survives;
  const short = new Map((p ? p.nodes : []).map((n) => [n.node, n]));
  const f = view.forecast;
  const outcome = (x) => x.ok ? "failure is tolerated" : !x.down?.length ? "failure is not tolerated" :
    (x.down.length > 3 ? x.down.length + " groups" : names(x.down)) + " would be down";
  return [
    h("p", { class: "survives" }, p ? ["The cluster survives ", h("b", {}, p.text), "."] : "No forecast is available, because it requires a leader."),
    p && h("fieldset", {}, h("legend", {}, "Simulate a node failure"), view.status.nodes.map((n) => {
      const x = short.get(n.name);
      return h("label", { key: n.name }, h("input", { type: "checkbox", checked: view.lose.has(n.name),
        onchange: (e) => act.lose(n.name, e.target.checked) }), " ", h("b", {}, n.name), " ",
      x ? mark(x.ok ? "good" : "bad", outcome(x)) : h("small", {}, nodeState(n)));
    }), h("label", { class: "with-devices" }, h("input", { type: "checkbox", checked: view.noProof,
      onchange: (e) => act.noProof(e.target.checked) }), " Assume that the fence devices of the selected nodes fail too")),
    p && causes(p.nodes).map(([text, of]) => h("p", { key: "r" + of[0], class: "quiet" }, h("b", {}, "If " + (of.length > 1 ? "any of " : "") + names(of) + " failed: "), text)),
    view.lose.size > 0 && h("div", { key: "forecast", class: "forecast", "aria-live": "polite" }, !f ? "Running the simulation…" :
      f.error ? f.error : forecast(f)),
  ];
}

// causes lists each reason why a failure would not be tolerated, with the nodes to which it applies.
function causes(nodes) {
  const by = new Map();
  for (const n of nodes) if (!n.ok && n.reason) by.set(n.reason.text, [...(by.get(n.reason.text) || []), n.node]);
  return [...by];
}

function forecast(f) {
  const q = f.quorum;
  const bad = f.down.length > 0 || !q.ok;
  return [
    h("p", {}, mark(bad ? "bad" : "good", !q.ok ? "The cluster would lose quorum: " + q.left + " of " + q.voters + " votes would remain, and it needs " +
      q.needed : f.down.length ? names(f.down, 6) + " would be down" : "All running groups would keep running or fail over")),
    h("ol", {}, f.steps.map((s, i) => h("li", { key: i }, s.text))),
  ];
}

const evidenceKinds = { "power-off": "Power-off", watchdog: "Watchdog", rebooted: "Reboot", human: "Manual confirmation" };

export function fences(view, act) {
  const list = view.fences;
  if (!list) return h("p", { class: "quiet" }, "Loading…");
  if (!list.length) return h("p", { class: "quiet" }, "No node has been fenced.");
  const newest = [...list].reverse();
  const most = view.all.fences ? newest.length : 5;
  const details = (f) => [facts([
    ["Method", Object.hasOwn(evidenceKinds, f.evidence) ? evidenceKinds[f.evidence] : f.evidence],
    ["Evidence", f.evidence_text],
    ["Operator", [f.operator, f.reason].filter(Boolean).join(": ")],
    ["Watchdog fencing", f.state === "open" && f.bound_s > 0 && "completes " + f.bound_s.toFixed(1) + " s after the last lease renewal"],
    ["Ended", known(f.closed) && clock(f.closed, view.now)],
    ["Fencing test", f.drill && [f.drill.state, " ", f.drill.text]],
  ]), table("attempts", "Attempts to fence " + f.node, ["Device", "Result", "Run by", "Duration", "Details"], f.attempts.map((a) =>
    row({}, a.device, a.outcome === "off" || a.outcome === "on" ? "powered " + a.outcome : a.outcome, a.executor, a.took_ms > 0 && age(a.took_ms), a.text)))];
  return [table("fences", "Fencing history", ["Node", "Result", "Started", "Original cause"], newest.slice(0, most).map((f) => {
    const key = "fence " + f.intent;
    const level = f.state === "open" ? "bad" : f.state === "confirmed" ? "good" : "off";
    return row({ key, kind: level, toggle: expander(view, act, key), details: () => details(f) }, f.node,
      mark(level, f.state === "open" ? "not confirmed" : f.state === "confirmed" ? "completed" : f.state),
      known(f.opened) && clock(f.opened, view.now), f.drill ? "fencing test requested by " + f.operator : f.text);
  })), showMore(act, "fences", newest.length - most)];
}

// about names the subject of an event, if its text does not.
function about(e) {
  const name = e.group || e.node;
  return name && !e.text.includes(name) && name + ": ";
}

export function events(view, act) {
  const want = view.find.events.toLowerCase();
  const day = view.events.filter((e) => view.now - e.at < 86400e3);
  const found = !want ? day : day.filter((e) => [e.kind, e.node, e.group, e.text, e.code].some((t) => t && t.toLowerCase().includes(want)));
  const list = want ? found.map((e) => [e]).reverse() : stories(found);
  const most = view.all.events ? 1000 : many;
  const cells = (e, ...also) => [h("time", { datetime: e.time }, clock(e.time, view.now)), e.kind, [about(e), e.text, " ", code(e.code), also]];
  const one = (e, kind = "") => row({ key: e.key, kind: kind + (e.fresh ? "fresh" : "") }, ...cells(e));
  const story = (of) => folded(view, act, "events " + of.at(-1).key, "", // The oldest event stays the same while more arrive.
    cells(of[0], " ", h("span", { class: "count" }, of.length + " similar events since " + clock(of.at(-1).time, view.now))),
    () => of.map((e) => one(e, "member ")));
  return [
    (day.length > 10 || want) && finder(view, act, "events", "Search events", found.length, day.length),
    table("events", "Events", ["Time", "Type", "Message"], list.slice(0, most).map((of) => of.length > 1 ? story(of) : one(of[0]))),
    !day.length && h("p", { class: "quiet" }, "There were no events in the last 24 hours."),
    !view.all.events && showMore(act, "events", Math.min(list.length, 1000) - most),
  ];
}
