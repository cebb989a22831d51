// The page: what is known of the cluster, how it is kept up to date, and where it stands. How the cluster is reached is
// handed in: by HTTP from a node (web.js), or through Cockpit (cockpit/cockpit.js).
import { h, patch } from "./dom.js";
import * as show from "./sections.js";
import { timeline } from "./timeline.js";
import { gone, head } from "./top.js";
import { sign, urge, whole } from "./words.js";

const pause = { calm: 5000, failing: 2000, hidden: 30000, after: 250 }; // between two looks, in milliseconds
const late = 4000; // until an answer that does not come is told: a machine without power does not even refuse
const maxEvents = 10000; // what a node keeps at most

// start shows the page in root. way is how the cluster is reached:
//   get(path, params)               an answer of the control socket, or an error with its text and action
//   follow(since, tell, signal)     calls tell for each event; it ends with the connection or with signal
//   elsewhere()                     the name of this node, and the pages of the others; null: there are none
//   buttons(kind, item, again)      what can be done to a node or a group; null: nothing
export function start(root, way) {
  const view = { status: null, now: 0, fences: null, events: [], open: new Set(), why: new Map(), lose: new Set(),
    noProof: false, forecast: null, find: { groups: "", events: "" }, all: {}, range: 0,
    confirmed: -Infinity, silent: null, spoken: null };
  const know = { got: 0, asOf: 0, index: -1, seen: new Set(), seq: 0 };
  let wake = () => {};

  const act = {
    open(key, is) {
      if (is === view.open.has(key)) return;
      if (is) view.open.add(key);
      else view.open.delete(key);
      if (is) why(key);
      draw();
    },
    all(what) { view.all[what] = true; draw(); },
    range(ms) { view.range = ms; draw(); },
    find(what, text) { view.find[what] = text.trim(); draw(); },
    lose(name, is) { if (is) view.lose.add(name); else view.lose.delete(name); simulate(); },
    noProof(is) { view.noProof = is; simulate(); },
    buttons: (kind, item) => way.buttons ? way.buttons(kind, item, view.status, () => wake()) : null,
  };

  async function why(key) {
    const [kind, name] = [key.slice(0, key.indexOf(" ")), key.slice(key.indexOf(" ") + 1)];
    if (kind !== "node" && kind !== "group") return;
    const answer = await way.get("/v1/why", { subject: name }).catch((e) => ({ error: e.message }));
    view.why.set(name, answer);
    draw();
  }

  let asked = 0;
  async function simulate() {
    const mine = ++asked;
    view.forecast = view.lose.size ? view.forecast : null;
    draw();
    if (!view.lose.size) return;
    const q = { lose: [...view.lose], proof: view.noProof ? "none" : "checked" };
    const answer = await way.get("/v1/simulate", q).catch((e) => ({ error: e.message }));
    if (mine === asked) view.forecast = answer;
    draw();
  }

  // look asks for everything that may have changed. What somebody has opened is asked for again once the log moved.
  async function look() {
    const timer = setTimeout(() => { view.silent ||= { text: "The request is still pending.", since: know.got }; draw(); }, late);
    const s = whole(await way.get("/v1/status").finally(() => clearTimeout(timer)));
    Object.assign(know, { got: performance.now(), asOf: Date.parse(s.as_of) });
    view.status = s;
    view.silent = null;
    if (s.source === "leader") view.confirmed = know.asOf;
    const moved = s.index !== know.index || s.leader !== know.leader;
    Object.assign(know, { index: s.index, leader: s.leader });
    if (moved || !view.fences) view.fences = await way.get("/v1/fence-history").catch(() => view.fences);
    if (moved) {
      for (const key of view.open) why(key);
      if (view.lose.size) simulate();
    }
  }

  async function keepLooking() {
    for (;;) {
      let next = pause.calm;
      try {
        await look();
      } catch (e) {
        if (e.login) return end();
        view.silent = { text: e.message, since: know.got };
        next = pause.failing;
      }
      draw();
      await new Promise((done) => {
        const timer = setTimeout(done, document.hidden ? pause.hidden : next);
        wake = () => { clearTimeout(timer); setTimeout(done, pause.after); };
      });
    }
  }

  function tell(e) {
    const key = [e.time, e.index, e.kind, e.node, e.group, e.text].join("|");
    know.seq = e.seq || know.seq;
    if (know.seen.has(key)) return;
    know.seen.add(key);
    const at = Date.parse(e.time);
    const fresh = view.status !== null && know.live && now() - at < 60e3;
    view.events.push({ ...e, key, at, fresh });
    if (view.events.length > maxEvents) know.seen.delete(view.events.shift().key);
    if (know.live) wake();
    draw();
  }

  // keepListening follows the events while somebody looks: a browser has few connections for one address.
  async function keepListening() {
    while (!ended) {
      if (!document.hidden) {
        const stop = new AbortController();
        const leave = () => document.hidden && stop.abort();
        document.addEventListener("visibilitychange", leave);
        const live = setTimeout(() => { know.live = true; }, 1500); // what comes first is of the past
        await way.follow(know.seq, tell, stop.signal).catch((e) => e.login && end());
        clearTimeout(live);
        document.removeEventListener("visibilitychange", leave);
      }
      await new Promise((done) => setTimeout(done, 1000));
    }
  }

  const now = () => know.asOf + performance.now() - know.got; // by the clock of the node

  let ended = false; // somebody has to log in first: the page is not ours any more
  const end = () => { ended = true; };

  let due = false;
  function draw() {
    if (due || ended) return;
    due = true;
    const paint = () => {
      due = false;
      if (ended) return;
      view.now = now();
      view.spoken = spoken(view);
      patch(root, h("p", { key: "spoken", class: "unseen", role: "status" }, view.spoken.text), all(view, act, way));
      document.title = title(view);
    };
    if (document.hidden) setTimeout(paint, 200);
    else requestAnimationFrame(paint);
  }

  document.addEventListener("visibilitychange", () => document.hidden || wake());
  setInterval(() => document.hidden || draw(), 1000);
  keepLooking();
  keepListening();
}

// summary is the state in one line.
function summary(view) {
  const s = view.status;
  if (view.silent) return s ? s.node + " is not responding" : "no response";
  return s ? s.headlines[0].text : "";
}

function title(view) {
  const s = view.status;
  if (!s) return view.silent ? "? picket: no response" : "picket";
  const { level } = urge(s.headlines[0]);
  return (view.silent ? "? " : level === "good" ? "" : sign(level) + " ") + s.cluster + ": " + summary(view);
}

// spoken is what a screen reader says unasked. It changes with the trouble, and not with the seconds that its text counts.
function spoken(view) {
  const x = !view.silent && view.status && view.status.headlines[0];
  const about = x ? JSON.stringify([x.act, x.codes, x.groups, x.node]) : summary(view);
  if (view.spoken && view.spoken.about === about) return view.spoken;
  return { about, text: [x && urge(x).words, summary(view)].filter(Boolean).join(": ") };
}

function all(view, act, way) {
  const s = view.status;
  if (!s) {
    return h("main", { class: "alone" }, view.silent ? gone(view, way) : h("section", { class: "head off" }, h("h1", {}, "Loading the cluster status…")));
  }
  const part = (id, name, n, body) => h("section", { key: id, id, "aria-labelledby": id + "-name" },
    h("h2", { id: id + "-name" }, name, n !== null && h("small", {}, " " + n)), body);
  const groups = part("groups", "Resource groups", s.groups.length, show.groups(view, act));
  const nodes = part("nodes", "Nodes", s.nodes.length, show.nodes(view, act));
  return [
    h("header", { key: "top" }, h("b", {}, s.cluster), h("span", { class: "seen" }, seen(s)),
      h("span", { class: "live " + (view.silent ? "bad" : "good") }, view.silent ? "✕ Disconnected" : "● Live")),
    view.silent && gone(view, way),
    h("main", { key: "main", class: view.silent ? "old" : "" },
      head(view, way),
      s.nodes.every((n) => n.state === "online") ? [groups, nodes] : [nodes, groups], // the cause before what follows from it
      s.groups.length > 0 && part("timeline", "Availability", null, timeline(view, act)),
      part("loss", "Fault tolerance", null, show.loss(view, act)),
      part("fences", "Fencing history", null, show.fences(view, act)),
      part("events", "Events in the last 24 hours", null, show.events(view, act))),
    h("footer", { key: "foot" }, "picket " + (s.version || "") + ", configuration revision " + s.revision + ", Raft term " + s.term + ", log index " + s.index),
  ];
}

function seen(s) {
  const votes = (s.quorum.ok ? "Quorum: " : "No quorum: ") + s.quorum.reachable + " of " + s.quorum.voters + " votes. ";
  if (s.source === "leader") return votes + "Leader: " + s.leader + ". Served by " + s.node + ".";
  return votes + "This is the last state known to " + s.node + " and may be out of date. Check another node too.";
}
