// The core of the web UI: it holds the known state of the cluster, keeps it up to date and lays out the sections. The caller
// supplies the transport, which is either HTTP to a node (web.js) or Cockpit's bridge (cockpit/cockpit.js).
import { alerts } from "./alerts.js";
import { configuration } from "./config.js";
import { h, patch } from "./dom.js";
import * as sections from "./sections.js";
import { timeline } from "./timeline.js";
import { disconnectedNotice, healthSummary } from "./top.js";
import { normalizeStatus, sign, urgencyOf } from "./words.js";

const pollDelay = { normal: 5000, failing: 2000, hidden: 30000, afterWake: 250 }; // milliseconds between status requests
// A request that is still pending after this many milliseconds is reported, because a machine without power does not even refuse
// the connection.
const slowResponseDelay = 4000;
const maxEvents = 10000; // the most that a node stores

// start shows the web UI in the element root. transport has these methods, of which the last two are optional:
//   get(path, params)                      returns a response of the control API, or fails with its error text and action
//   follow(since, onEvent, signal)         calls onEvent for each event, until the connection ends or signal is aborted
//   peerLinks()                            returns the name of this node and links to the web UI of the others
//   buttons(kind, item, status, refresh)   describes the buttons for the operations on a node or a group
export function start(root, transport) {
  const view = { status: null, now: 0, fences: null, events: [], open: new Set(), details: new Map(), lose: new Set(),
    noProof: false, forecast: null, search: { groups: "", events: "" }, showAll: {}, range: 0,
    history: null, alerts: null, config: null, disconnected: null, announcement: null };
  const received = { at: 0, asOf: 0, index: -1, seen: new Set(), seq: 0 };
  let wake = () => {};

  const actions = {
    open(key, on) {
      if (on === view.open.has(key)) return;
      if (on) view.open.add(key);
      else view.open.delete(key);
      if (on) loadDetails(key);
      draw();
    },
    showAll(list) { view.showAll[list] = true; draw(); },
    range(ms) { view.range = ms; draw(); },
    search(list, text) { view.search[list] = text.trim(); draw(); },
    lose(name, on) { if (on) view.lose.add(name); else view.lose.delete(name); simulate(); },
    noProof(on) { view.noProof = on; simulate(); },
    buttons: (kind, item) => transport.buttons ? transport.buttons(kind, item, view.status, () => wake()) : null,
  };

  const getOrError = (path, params) => transport.get(path, params).catch((e) => ({ error: e.message }));

  // loadDetails requests what an expanded row shows: the explanation of a node or a group, or the text of a revision.
  async function loadDetails(key) {
    const [kind, name] = [key.slice(0, key.indexOf(" ")), key.slice(key.indexOf(" ") + 1)];
    if (kind === "node" || kind === "group") view.details.set(key, await getOrError("/v1/why", { subject: name }));
    if (kind === "revision" && !view.details.get(key)?.source) view.details.set(key, await getOrError("/v1/config-masked", { revision: name }));
    draw();
  }

  // loadSection updates view[name] without delaying the status. The history survives an error, because it shows its own age.
  const loading = new Set();
  async function loadSection(name, path) {
    if (loading.has(name)) return;
    loading.add(name);
    const answer = await getOrError(path);
    loading.delete(name);
    if (!answer.error || name !== "history" || !view.history) view[name] = answer;
    draw();
  }

  let lastRequest = 0;
  async function simulate() {
    const request = ++lastRequest;
    view.forecast = view.lose.size ? view.forecast : null;
    draw();
    if (!view.lose.size) return;
    const q = { lose: [...view.lose], proof: view.noProof ? "none" : "checked" };
    const answer = await getOrError("/v1/simulate", q);
    if (request === lastRequest) view.forecast = answer;
    draw();
  }

  // refresh requests the status. If the Raft log index or the leader has changed, it also reloads the fencing history, the
  // explanations in expanded rows and the forecast.
  async function refresh() {
    const timer = setTimeout(() => {
      view.disconnected ||= { text: "The request is still pending.", since: received.at };
      draw();
    }, slowResponseDelay);
    const s = normalizeStatus(await transport.get("/v1/status").finally(() => clearTimeout(timer)));
    Object.assign(received, { at: performance.now(), asOf: Date.parse(s.as_of) });
    view.status = s;
    view.disconnected = null;
    loadSection("history", "/v1/history");
    loadSection("alerts", "/v1/alerts");
    const c = view.config;
    if (c?.revision !== s.revision || c.last_known || c.revisions.at(-1)?.pending_confirmation) loadSection("config", "/v1/config-masked");
    const changed = s.index !== received.index || s.leader !== received.leader;
    Object.assign(received, { index: s.index, leader: s.leader });
    if (changed || !view.fences) view.fences = await transport.get("/v1/fence-history").catch(() => view.fences);
    if (changed) {
      for (const key of view.open) loadDetails(key);
      if (view.lose.size) simulate();
    }
  }

  async function pollStatus() {
    for (;;) {
      let next = pollDelay.normal;
      try {
        await refresh();
      } catch (e) {
        if (e.needsLogin) return shutDown();
        view.disconnected = { text: e.message, since: received.at };
        next = pollDelay.failing;
      }
      draw();
      await new Promise((done) => {
        const timer = setTimeout(done, document.hidden ? pollDelay.hidden : next);
        wake = () => { clearTimeout(timer); setTimeout(done, pollDelay.afterWake); };
      });
    }
  }

  function handleEvent(e) {
    const key = [e.time, e.index, e.kind, e.node, e.group, e.text].join("|");
    received.seq = e.seq || received.seq;
    if (received.seen.has(key)) return;
    received.seen.add(key);
    const at = Date.parse(e.time);
    const fresh = view.status !== null && received.live && now() - at < 60e3;
    view.events.push({ ...e, key, at, fresh });
    if (view.events.length > maxEvents) received.seen.delete(view.events.shift().key);
    if (received.live) wake();
    draw();
  }

  // followEvents streams the events, but only while the page is visible, because a browser allows few connections to one address.
  async function followEvents() {
    while (!stopped) {
      if (!document.hidden) {
        const controller = new AbortController();
        const abortIfHidden = () => document.hidden && controller.abort();
        document.addEventListener("visibilitychange", abortIfHidden);
        const liveTimer = setTimeout(() => { received.live = true; }, 1500); // The stream begins with past events.
        await transport.follow(received.seq, handleEvent, controller.signal).catch((e) => e.needsLogin && shutDown());
        clearTimeout(liveTimer);
        document.removeEventListener("visibilitychange", abortIfHidden);
      }
      await new Promise((done) => setTimeout(done, 1000));
    }
  }

  const now = () => received.asOf + performance.now() - received.at; // the current time on the node's clock

  // stopped is set when the user must log in. The login form then occupies root, so nothing more may be drawn.
  let stopped = false;
  const shutDown = () => { stopped = true; };

  let drawPending = false;
  function draw() {
    if (drawPending || stopped) return;
    drawPending = true;
    const paint = () => {
      drawPending = false;
      if (stopped) return;
      view.now = now();
      view.announcement = nextAnnouncement(view);
      patch(root, h("p", { key: "spoken", class: "unseen", role: "status" }, view.announcement.text), renderPage(view, actions, transport));
      document.title = title(view);
    };
    if (document.hidden) setTimeout(paint, 200);
    else requestAnimationFrame(paint);
  }

  document.addEventListener("visibilitychange", () => document.hidden || wake());
  setInterval(() => document.hidden || draw(), 1000);
  pollStatus();
  followEvents();
}

// summary describes the state of the cluster in one line.
function summary(view) {
  const s = view.status;
  if (view.disconnected) return s ? s.node + " is not responding" : "no response";
  return s ? s.headlines[0].text : "";
}

function title(view) {
  const s = view.status;
  if (!s) return view.disconnected ? "? picket: no response" : "picket";
  const { level } = urgencyOf(s.headlines[0]);
  return (view.disconnected ? "? " : level === "good" ? "" : sign(level) + " ") + s.cluster + ": " + summary(view);
}

// nextAnnouncement returns the text of the live region, which a screen reader announces whenever it changes. The text is replaced
// only when the problem changes, not when a duration in the headline advances.
function nextAnnouncement(view) {
  const headline = !view.disconnected && view.status && view.status.headlines[0];
  const identity = headline ? JSON.stringify([headline.act, headline.codes, headline.groups, headline.node]) : summary(view);
  if (view.announcement && view.announcement.identity === identity) return view.announcement;
  return { identity, text: [headline && urgencyOf(headline).label, summary(view)].filter(Boolean).join(": ") };
}

function renderPage(view, actions, transport) {
  const s = view.status;
  if (!s) {
    return h("main", { class: "alone" }, view.disconnected ? disconnectedNotice(view, transport) :
      h("section", { class: "head off" }, h("h1", {}, "Loading the cluster status…")));
  }
  const section = (id, name, n, body) => h("section", { key: id, id, "aria-labelledby": id + "-name" },
    h("h2", { id: id + "-name" }, name, n !== null && h("small", {}, " " + n)), body);
  const groups = section("groups", "Resource groups", s.groups.length, sections.groups(view, actions));
  const nodes = section("nodes", "Nodes", s.nodes.length, sections.nodes(view, actions));
  return [
    h("header", { key: "top" }, h("b", {}, s.cluster), h("span", { class: "seen" }, quorumSummary(s)),
      h("span", { class: "live " + (view.disconnected ? "bad" : "good") }, view.disconnected ? "✕ Disconnected" : "● Live")),
    view.disconnected && disconnectedNotice(view, transport),
    h("main", { key: "main", class: view.disconnected ? "old" : "" },
      healthSummary(view, transport),
      // If a node is not online, the nodes come first, so that the cause precedes its effect on the groups.
      s.nodes.every((n) => n.state === "online") ? [groups, nodes] : [nodes, groups],
      s.groups.length > 0 && section("timeline", "Availability", null, timeline(view, actions)),
      section("loss", "Fault tolerance", null, sections.faultTolerance(view, actions)),
      section("fences", "Fencing history", null, sections.fences(view, actions)),
      section("alerts", "Alert delivery", null, alerts(view, actions)),
      section("config", "Configuration", null, configuration(view, actions)),
      section("events", "Events in the last 24 hours", null, sections.events(view, actions))),
    h("footer", { key: "foot" }, "picket " + (s.version || "") + ", configuration revision " + s.revision + ", Raft term " + s.term + ", log index " + s.index),
  ];
}

function quorumSummary(s) {
  const votes = (s.quorum.ok ? "Quorum: " : "No quorum: ") + s.quorum.reachable + " of " + s.quorum.voters + " votes. ";
  if (s.source === "leader") return votes + "Leader: " + s.leader + ". Served by " + s.node + ".";
  return votes + "This is the last state known to " + s.node + " and may be out of date. Check another node too.";
}
