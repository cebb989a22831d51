// What stands on the page, section by section: functions of what is known (view) to descriptions of elements (dom.js).
// act is what the reader can do; it is the page's (page.js).
import { h } from "./dom.js";
import { cause, fold, stories, trouble } from "./folds.js";
import { age, clock, count, known, levelOfGroup, levelOfNode, names, sign, wanting, worstFirst } from "./words.js";

const mark = (level, word) => h("span", { class: "mark " + level },
  h("span", { class: "sign", "aria-hidden": "true" }, sign(level)), h("span", {}, word));

// todo is what the reader may do about something: the harmless action stands out, and the risky one steps back. Only a headline
// has them apart; any other action may end with the command that vouches for a node's death, or gives writes up.
export function todo(action, risky) {
  const last = (action || "").match(/(?:^|; )([^;]*\bpicket (?:fence confirm|group accept-loss)\b.*)$/);
  if (last && !risky) [action, risky] = [action.slice(0, last.index), last[1]];
  return [
    action && h("p", { class: "todo" }, h("b", {}, "What to do: "), typed(action)),
    risky && h("p", { class: "risky" }, h("span", { class: "danger" }, "Can destroy data"), " ", typed(risky)),
  ].filter(Boolean);
}

// typed sets off the command at the end of a text.
function typed(text) {
  const i = text.search(/(?<=(^|: ))picket (?!(is|has|goes|tries) )[^;:]+$/);
  return i < 0 ? text : [text.slice(0, i), h("kbd", {}, text.slice(i))];
}

export const code = (c) => c && h("code", { title: "picket explain " + c }, c);

// row is one line that opens.
function row(view, act, key, level, cells, more) {
  return h("details", { key, class: "row " + level, open: view.open.has(key), ontoggle: (e) => act.open(key, e.currentTarget.open) },
    h("summary", {}, cells), view.open.has(key) && h("div", { class: "more" }, more()));
}

// folded is one line for many, which opens to them.
function folded(view, act, key, level, words, why, rows) {
  return h("details", { key, class: "row fold " + level, open: view.open.has(key), ontoggle: (e) => act.open(key, e.currentTarget.open) },
    h("summary", {}, cell("name", mark(level, words)), cell("why", why)), view.open.has(key) && h("div", { class: "rows" }, rows()));
}

const cell = (name, ...of) => h("span", { class: name }, of);

// facts is a list of names and values; what has no value is left out.
const facts = (list) => h("dl", {}, list.filter(([, v]) => v).map(([k, v]) => h("div", {}, h("dt", {}, k), h("dd", {}, v))));

export function nodes(view, act) {
  const s = view.status;
  const levelOf = (n) => levelOfNode(n, s.node);
  const one = (n) => {
    const level = levelOf(n);
    const up = n.links.filter((l) => l.state === "up").length;
    const state = n.state + (n.mode && n.mode !== "active" ? ", " + n.mode : "");
    const tags = [n.name === s.leader && "leads", n.name === s.node && "answers here", n.role === "witness" && "witness",
      !n.voter && "no vote"].filter(Boolean).join(", ");
    return row(view, act, "node " + n.name, level, [
      cell("name", n.name, tags && h("small", {}, " " + tags)),
      cell("state", mark(level, state)),
      cell("links", "links " + up + "/" + n.links.length,
        n.ping && ", ping " + n.ping.reachable + "/" + n.ping.total),
      cell("why", proof(n)),
    ], () => [aboutNode(view, n), explained(view, n.name), act.buttons("node", n)]);
  };
  return fold(worstFirst(s.nodes, levelOf), (n) => levelOf(n) === "good" ? "" : n.name).map(({ key, of }) => !key ? one(of[0]) :
    folded(view, act, "nodes " + key, "good", of.length + " nodes are online", names(of.map((n) => n.name), 6), () => of.map(one)));
}

// proof says in a few words what would prove a node dead.
function proof(n) {
  if (n.role === "witness" && !n.fence.length) return "";
  const list = n.fence.map((f) => f.device + (f.state === "ok" ? " ok" : " " + f.state));
  if (n.watchdog) list.push(n.watchdog.admissible ? "watchdog ok" : "watchdog proves nothing");
  return list.join(", ") || "nothing proves it dead";
}

function aboutNode(view, n) {
  const w = n.watchdog;
  return [
    n.links.length > 0 && h("div", { class: "scroll" }, h("table", {},
      h("thead", {}, h("tr", {}, ["Link", "To", "Address", "State", "Heard"].map((t) => h("th", { scope: "col" }, t)))),
      h("tbody", {}, n.links.map((l, i) => h("tr", { key: i }, h("td", {}, l.interface), h("td", {}, l.peer), h("td", {}, l.addr),
        h("td", {}, mark(l.state === "up" ? "good" : "bad", l.state)),
        h("td", {}, l.age_ms < 0 ? "never" : age(l.age_ms) + " ago")))))),
    facts([
      ["Up since", known(n.since) && clock(n.since, view.now)],
      ["Heard", n.name === view.status.node ? "" : n.age_ms < 0 ? "never" : age(n.age_ms) + " ago"],
      ["Does not reach", n.ping && (n.ping.missing || []).join(", ")],
      ["Behind", n.behind > 16 && count(n.behind, "entry", "entries") + " of the log"],
      ...n.fence.map((f) => ["Fence device " + f.device, [
        mark(f.state === "ok" ? "good" : "bad", f.state), " ", f.text,
        known(f.checked) && h("small", {}, " checked " + age(f.age_ms) + " ago by " + f.by),
        f.untested && h("small", {}, ", never seen to cut the power: picket fence drill " + n.name)]]),
      ["Watchdog", w && [w.identity || w.device, " ", mark(w.admissible ? "good" : "bad", w.admissible ?
        "proves it dead " + w.bound_s.toFixed(1) + " s after its last lease" : "proves nothing"),
        w.doubts.map((d) => h("small", {}, " " + d.text))]],
      ["Version", n.version],
    ])];
}

// explained is the answer of the cluster to "why": asked for when a row is opened, and again when something changed.
function explained(view, name) {
  const e = view.why.get(name);
  if (!e) return h("p", { class: "quiet" }, "asking why …");
  if (e.error) return h("p", { class: "quiet" }, e.error);
  const level = { chosen: "good", eligible: "off", excluded: "warn", waits: "busy", critical: "bad", warning: "warn" };
  const lines = [...(e.parts || []), ...(e.lines || [])].filter((l) => e.kind !== "node" || !l.name.startsWith("link ")); // above
  return h("div", { class: "explained" },
    h("p", {}, h("b", {}, e.verdict), " ", code(e.code)), todo(e.action),
    h("ul", {}, lines.map((l, i) => h("li", { key: i },
      h("b", {}, l.name), mark(level[l.verdict] || "plain", l.verdict), h("span", {}, l.text)))));
}

const many = 25; // rows before somebody asks for all

// groups are the exceptions first, each cause once, and then the rest. What is searched for is never folded.
export function groups(view, act) {
  const all = view.status.groups;
  const want = view.find.groups.toLowerCase();
  const hit = (g) => !want || [g.name, g.owner, stateOf(g), g.reason.text].some((t) => t.toLowerCase().includes(want));
  const found = worstFirst(all.filter(hit), levelOfGroup);
  const one = (g, why = g.reason.text) => row(view, act, "group " + g.name, levelOfGroup(g), [
    cell("name", g.name),
    cell("state", mark(levelOfGroup(g), stateOf(g))),
    cell("links", g.runs_on ? "on " + names(g.runs_on) :
      g.owner && (g.state === "held" || levelOfGroup(g) === "unknown" ? "was on " : "on ") + g.owner),
    cell("why", g.runs_on ? "it has only clones" : why, failed(g)),
  ], () => [aboutGroup(view, g), copies(g), explained(view, g.name), act.buttons("group", g)]);
  const several = (key, of) => {
    const level = levelOfGroup(of[0]);
    if (level === "good") return folded(view, act, "groups " + key, level, of.length + " groups run", spread(of), () => of.map((g) => one(g)));
    const same = of.every((g) => g.reason.text === of[0].reason.text);
    const why = level === "unknown" ? "they ran when " + view.status.node + " last knew" : cause(of[0]);
    return folded(view, act, "groups " + key, level, of.length + " " + stateOf(of[0]) + ": " + why, names(of.map((g) => g.name)),
      () => [same && h("p", { class: "quiet" }, of[0].reason.text), of.map((g) => one(g, same ? "" : g.reason.text))]);
  };
  const kind = (g) => levelOfGroup(g) === "good" ? "" : failed(g).length && g.state === "running" ? g.name : trouble(g); // its own fault
  const most = view.all.groups ? found.length : many;
  return [
    (all.length > 10 || want) && finder(view, act, "groups", "Find a group, a node or a reason", found.length, all.length),
    want ? [found.slice(0, most).map((g) => one(g)), more(act, "groups", found.length - most)] :
      fold(found, kind).map(({ key, of }) => key ? several(key, of) : one(of[0])),
    !all.length && h("p", { class: "quiet" }, "There are none yet: picket apply FILE puts a cluster file into force."),
  ];
}

const stateOf = (g) => levelOfGroup(g) === "unknown" ? "not known" : g.runs_on ? "running" : g.state;

// spread says where groups run.
function spread(list) {
  const owners = [...new Set(list.map((g) => g.owner))].sort();
  return owners.length > 5 ? "on " + owners.length + " nodes" :
    owners.map((o) => list.filter((g) => g.owner === o).length + " on " + o).join(", ");
}

const failed = (g) => [...g.resources.filter((r) => r.state === "failed").map((r) => "; " + r.id + " failed " + (r.text || "")),
  ...wanting(g).map((c) => "; " + c.resource + " on " + c.node + (c.cost ? " lacks writes" : " failed"))];

// copies says who has every write, and what the others lack.
function copies(g) {
  const level = (c) => c.state === "failed" || c.state === "lost" ? "bad" : c.cost ? "warn" : c.state === "ready" ? "good" : "off";
  return g.copies && h("div", { class: "scroll" }, h("table", { class: "copies" },
    h("thead", {}, h("tr", {}, ["Copy of", "On", "State", "What it has"].map((t) => h("th", { scope: "col" }, t)))),
    h("tbody", {}, g.copies.map((c, i) => h("tr", { key: i }, h("td", {}, c.resource), h("td", {}, c.node),
      h("td", {}, mark(level(c), c.primary ? "primary" : c.cost && c.state === "ready" ? "behind" : c.state)), h("td", {}, c.text))))));
}

const more = (act, what, n) => n > 0 && h("button", { type: "button", class: "all", onclick: () => act.all(what) },
  "Show " + n + " more");

function finder(view, act, what, label, found, all) {
  return h("div", { key: "find", class: "find", role: "search", "aria-label": what },
    h("input", { type: "text", "aria-label": label, placeholder: label, autocomplete: "off",
      oninput: (e) => act.find(what, e.target.value) }),
    h("small", { role: "status" }, view.find[what] && found + " of " + all));
}

function aboutGroup(view, g) {
  const level = { running: "good", failed: "bad", stopped: "off" };
  return facts([
    ["Since", known(g.since) && clock(g.since, view.now)],
    ["Wanted", g.wanted],
    ["Taken over by", g.proof],
    ...g.resources.map((r) => [r.kind, [r.id, " ", mark(level[r.state] || "busy", r.state), r.text && " " + r.text]]),
  ]);
}

// loss is what the death of a node would do now: the short answer for each, and the forecast of those that are chosen.
export function loss(view, act) {
  const p = view.status.survives;
  const short = new Map((p ? p.nodes : []).map((n) => [n.node, n]));
  const f = view.forecast;
  return [
    h("p", { class: "survives" }, p ? ["The cluster survives ", h("b", {}, p.text), "."] : "Only a leader can tell, and there is none."),
    p && h("fieldset", {}, h("legend", {}, "If this were lost now"), view.status.nodes.map((n) => {
      const x = short.get(n.name);
      return h("label", { key: n.name }, h("input", { type: "checkbox", checked: view.lose.has(n.name),
        onchange: (e) => act.lose(n.name, e.target.checked) }), " ", h("b", {}, n.name), " ",
      x ? mark(x.ok ? "good" : "bad", x.ok ? "survived" : x.down && x.down.length ? (x.down.length > 3 ? x.down.length + " groups" : names(x.down)) + " would be down" : "not survived") :
        h("small", {}, n.state));
    }), h("label", { class: "dead" }, h("input", { type: "checkbox", checked: view.noProof,
      onchange: (e) => act.noProof(e.target.checked) }), " its fence device dies with it (one dead power cord)")),
    p && causes(p.nodes).map(([text, of]) => h("p", { key: "r" + of[0], class: "quiet" }, h("b", {}, names(of) + ": "), text)),
    view.lose.size > 0 && h("div", { key: "forecast", class: "forecast", "aria-live": "polite" }, !f ? "asking the leader …" :
      f.error ? f.error : forecast(f)),
  ];
}

// causes are the reasons why losses are not survived, each once, with the nodes that it is told of.
function causes(nodes) {
  const by = new Map();
  for (const n of nodes) if (!n.ok && n.reason) by.set(n.reason.text, [...(by.get(n.reason.text) || []), n.node]);
  return [...by];
}

function forecast(f) {
  const q = f.quorum;
  const bad = f.down.length > 0 || !q.ok;
  return [
    h("p", {}, mark(bad ? "bad" : "good", !q.ok ? "No quorum would be left: " + q.left + " of " + q.voters + " voters, " + q.needed +
      " needed" : f.down.length ? names(f.down, 6) + " would be down" : "Everything that is served now would be served again")),
    h("ol", {}, f.steps.map((s, i) => h("li", { key: i }, s.text))),
  ];
}

export function fences(view, act) {
  const list = view.fences;
  if (!list) return h("p", { class: "quiet" }, "asking …");
  if (!list.length) return h("p", { class: "quiet" }, "No node was ever fenced.");
  const newest = [...list].reverse();
  const most = view.all.fences ? newest.length : 5;
  return [newest.slice(0, most).map((f) => {
    const level = f.state === "open" ? "bad" : f.state === "confirmed" ? "good" : "off";
    return row(view, act, "fence " + f.intent, level, [
      cell("name", f.node),
      cell("state", mark(level, f.state === "open" ? "not proven off" : f.state === "confirmed" ? "proven dead" : f.state)),
      cell("links", known(f.opened) && clock(f.opened, view.now)),
      cell("why", f.drill ? "a drill, by " + f.operator : f.text),
    ], () => [facts([
      ["Proof", [f.evidence, f.evidence_text && ": " + f.evidence_text].filter(Boolean).join("")],
      ["Operator", [f.operator, f.reason].filter(Boolean).join(": ")],
      ["Proven by its watchdog", f.state === "open" && f.bound_s > 0 && "after " + f.bound_s.toFixed(1) + " s"],
      ["Closed", known(f.closed) && clock(f.closed, view.now)],
      ["Drill", f.drill && [f.drill.state, " ", f.drill.text]],
    ]), h("ol", {}, f.attempts.map((a, i) => h("li", { key: i }, a.device + " from " + a.executor + ": " + a.outcome,
      a.took_ms > 0 && " in " + age(a.took_ms), a.text && ", " + a.text)))]);
  }), more(act, "fences", newest.length - most)];
}

// about names what an event concerns, where its text does not.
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
  const line = (e, ...also) => [h("time", { datetime: e.time }, clock(e.time, view.now)), h("span", { class: "kind" }, e.kind),
    h("span", {}, about(e), e.text, " ", code(e.code), also)];
  const one = (e) => h("li", { key: e.key, class: e.fresh ? "event fresh" : "event" }, line(e));
  const story = (of) => {
    const key = "events " + of.at(-1).key; // the oldest stays while more come
    return h("li", { key }, h("details", { open: view.open.has(key), ontoggle: (e) => act.open(key, e.currentTarget.open) },
      h("summary", { class: "event" }, line(of[0], " ", h("span", { class: "count" }, of.length + " like it since " + clock(of.at(-1).time, view.now)))),
      view.open.has(key) && h("ol", { class: "events" }, of.map(one))));
  };
  return [
    (day.length > 10 || want) && finder(view, act, "events", "Find in the last day's events", found.length, day.length),
    h("ol", { key: "list", class: "events" }, list.slice(0, most).map((of) => of.length > 1 ? story(of) : one(of[0]))),
    !day.length && h("p", { class: "quiet" }, "Nothing happened within a day."),
    !view.all.events && more(act, "events", Math.min(list.length, 1000) - most),
  ];
}
