// Computes when each resource group was up or down from the events and the status. All functions are pure and read only codes
// and fields, never message text. Times are milliseconds since the Unix epoch.

const nodeFailures = new Set(["LOST_SILENT", "LOST_DAEMON", "LOST_LEASE", "NEW_BOOT", "OPERATOR_FENCE", "STOP_FAILED", "FAILED_FENCE"]);
// These failures are recorded when they happen, or say how long ago they happened.
const immediateFailures = new Set(["STOP_FAILED", "NO_CARRIER", "LEASE_LOST"]);
// These failures began an unknown time before they were recorded.
const detectedFailures = new Set(["START_FAILED_HERE", "MONITOR_FAILED", "NIC_UNHEARD", "NIC_GONE", "WATCHDOG_FAILED", "WOKE_LATE", "ADDRESSES_EXPIRED"]);
// A node stops a group for these reasons without an order from the leader.
const localStops = new Set(["CLEAN_STOP", "CONFIG_CHANGED"]);
const requestedStops = new Set(["GROUP_STOPPED", "GROUP_START_FALSE", "NEEDS_START_FALSE", "GROUP_REMOVED"]);

const aliveInterval = 10e3; // A daemon records this often that it is running, so "away" can be too long by this much.
const blackoutWindow = 5 * 60e3; // After a blackout, the nodes that have not returned are detected within this time.
const clockTolerance = 5e3; // The status and the events take their times from the clocks of different nodes.

// histories returns a Map from the name of each group in status to its {periods, incidents}, both oldest first.
//
// A period is {from, to, state, node}. The state is up, down, stopped (on request) or unknown, and node is set if it is up.
// An incident is {kind, time, from, to, down_ms, most_ms}. The kind is failover, switchover, recovery, restart or ongoing, time is
// when the group was running again, from and to are nodes, and the downtime has the same meaning as in status.lately.
//
// confirmed is the time of the last status that the caller received from a leader, if there was one.
export function histories(events, status, now, confirmed = -Infinity) {
  const groups = new Map(status.groups.map((g) => [g.name, { changes: [], incidents: [], node: "", since: -Infinity, last: -Infinity, outage: null }]));
  const reported = new Map(status.lately.filter((x) => x.count === 1 && x.down_ms > 0).map((x) => [x.group + " " + Date.parse(x.time), x]));
  const absences = { previous: null, blackout: null };
  let previous = -Infinity;
  let hadLeader = confirmed;
  for (const e of events.map((x) => ({ ...x, at: Date.parse(x.time) })).sort((a, b) => a.at - b.at)) {
    noteAbsence(absences, e);
    if (e.kind === "gap") {
      for (const h of groups.values()) forget(h, previous);
    } else if (e.index && e.node && (e.kind === "fence" || e.code === "NEW_BOOT") && nodeFailures.has(e.code)) {
      for (const h of groups.values()) if (h.node === e.node && !h.outage?.released) noteNodeFailure(h, e, absences.blackout);
    } else if (e.kind === "group" && groups.has(e.group)) {
      const h = groups.get(e.group);
      if (e.code === "GROUP_RUNS") noteStart(h, e, reported.get(e.group + " " + e.at));
      else noteGroupEvent(h, e, absences.blackout);
      Object.assign(h, { last: e.at, lastCode: e.code });
    }
    previous = e.at;
    hadLeader = Math.max(hadLeader, leaderSeenAt(e, status));
  }
  // A node that has no leader cannot know what has happened since it last heard from one.
  const end = status.source === "leader" ? now : hadLeader;
  return new Map(status.groups.map((g) => {
    const h = groups.get(g.name);
    reconcile(h, g, status);
    return [g.name, finish(h, end)];
  }));
}

// during returns the part of a history between two times. Its periods cover that range completely, and total has the
// milliseconds spent in each state.
export function during(history, from, to) {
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
    extend(Math.min(p.from, to), "unknown", "");
    extend(Math.min(p.to, to), p.state, p.node);
  }
  extend(to, "unknown", "");
  return { periods, total, incidents: history.incidents.filter((x) => x.time >= from) };
}

// percentage formats the uptime as a share of uptime and downtime. It rounds down, so that only a group without downtime has 100%.
export function percentage({ up, down }) {
  if (up + down === 0) return "";
  return down === 0 ? "100%" : (Math.floor(up * 1e5 / (up + down)) / 1e3).toFixed(3) + "%";
}

const arg = (e, key) => e.args?.find((a) => a.key === key)?.value;

const units = { h: 3600e3, m: 60e3, s: 1e3, ms: 1, µs: 1e-3, ns: 1e-6 };

// durationArg returns an argument such as "1m2.5s" in milliseconds, or 0 if the event does not have it.
function durationArg(e, key) {
  const parts = [...(arg(e, key) || "").matchAll(/([\d.]+)(ms|µs|ns|h|m|s)/g)];
  return Math.round(parts.reduce((sum, [, n, unit]) => sum + n * units[unit], 0));
}

// leaderSeenAt returns a time at which an event shows that this node had a leader, or -Infinity.
function leaderSeenAt(e, status) {
  if (e.index) return e.at;
  const lost = e.at - durationArg(e, "age"); // This is the start of the daemon if it has never had a leader.
  return e.code === "LEADERLESS" && lost > Date.parse(status.started) + clockTolerance ? lost : -Infinity;
}

// change sets the state from a time onward, and replaces whatever was recorded for later times.
function change(h, at, state, node = "") {
  while (h.changes.length > 0 && h.changes.at(-1).at >= at) h.changes.pop();
  h.changes.push({ at, state, node });
}

// interrupt records that the group became unavailable at some time between earliest and latest.
function interrupt(h, earliest, latest) {
  const o = h.outage ||= { earliest: Infinity, latest: Infinity };
  o.earliest = Math.max(h.since, Math.min(o.earliest, earliest));
  o.latest = Math.max(h.since, Math.min(o.latest, latest));
  return o;
}

// fail records a failure. A failure to start ends a requested stop and begins a new outage.
function fail(h, earliest, latest) {
  if (h.outage?.requested && h.outage.released) {
    closeOutage(h, latest);
    Object.assign(h, { node: "", since: latest });
  }
  return Object.assign(interrupt(h, earliest, latest), { failed: true, requested: false });
}

// closeOutage turns the current outage into periods, as far as they begin before end.
function closeOutage(h, end) {
  const o = h.outage;
  if (o && o.earliest < end) change(h, o.earliest, "unknown");
  if (o && o.latest < end) change(h, o.latest, o.requested ? "stopped" : "down");
  h.outage = null;
}

// forget makes the state unknown from a time onward.
function forget(h, at) {
  closeOutage(h, at);
  change(h, at, "unknown");
  Object.assign(h, { node: "", since: at });
}

// noteAbsence detects a blackout: a time in which two nodes were down together, so that other failures may have gone unnoticed.
function noteAbsence(absences, e) {
  const away = e.index && durationArg(e, "away");
  if (!away) return;
  const [other, from] = [absences.previous, e.at - away];
  if (other && other.node !== e.node && from + aliveInterval < other.to) {
    absences.blackout = { began: Math.max(from, other.from), firstReturn: other.to, ended: e.at };
  }
  absences.previous = { node: e.node, from, to: e.at };
}

function noteNodeFailure(h, e, blackout) {
  const away = durationArg(e, "away");
  let earliest = e.at - Math.max(durationArg(e, "age"), durationArg(e, "leader_lost"));
  let latest = earliest;
  earliest = Math.min(earliest, e.at - durationArg(e, "check_unanswered"));
  if (e.code === "LOST_DAEMON" || e.code === "LOST_LEASE") latest = e.at; // The machine can serve clients until it is fenced.
  if (e.code === "NEW_BOOT") [earliest, latest] = [away ? e.at - away : -Infinity, e.at - Math.max(away - aliveInterval, 0)];
  if (blackout && h.since < blackout.firstReturn && e.at - blackout.ended < blackoutWindow) earliest = Math.min(earliest, blackout.began);
  fail(h, earliest, latest).unbounded ||= earliest === -Infinity;
  h.last = e.at;
}

function noteGroupEvent(h, e, blackout) {
  const at = e.at - Math.max(durationArg(e, "ago"), durationArg(e, "down"));
  if (e.code === "LOST_SILENT" || e.code === "LOST_DAEMON") { // The group's addresses expire, and no node is fenced.
    if (!h.outage?.failed) noteNodeFailure(h, e, blackout);
  } else if (immediateFailures.has(e.code)) {
    fail(h, at, at);
  } else if (detectedFailures.has(e.code)) {
    const first = !h.outage;
    fail(h, at, at).unbounded ||= first;
  } else if (arg(e, "stop_within")) { // The leader orders a stop.
    interrupt(h, e.at, Infinity).stopCode = e.code;
  } else if (isRelease(h, e)) {
    const o = interrupt(h, at, at);
    o.requested ||= !o.failed && requestedStops.has(o.stopCode);
    o.released = !o.failed;
  }
}

// isRelease reports whether an event completes a stop. Events that an older version saved have no step, but a release repeats the
// code of its order.
const isRelease = (h, e) => e.step ? e.step === "release" : e.code && (e.code === h.outage?.stopCode || localStops.has(e.code));

// noteStart ends the current outage. reported is the daemon's account of it, if the status has one. That takes precedence, because
// the daemon also knows the intervals of the health checks.
function noteStart(h, e, reported) {
  const node = arg(e, "node");
  if (h.node && !h.outage) {
    // A restart in place follows a request that has no code. In any other case, the events do not show when the group stopped.
    const restarted = node === h.node && !h.lastCode;
    Object.assign(interrupt(h, restarted ? h.last : h.since, e.at), { unexplained: !restarted });
  }
  const o = h.outage;
  if (o && !o.requested) {
    if (reported) {
      o.latest = Math.max(h.since, e.at - reported.down_ms);
      o.unbounded = !(reported.most_ms > 0);
      o.earliest = o.unbounded ? Math.min(o.earliest, o.latest) : Math.max(h.since, e.at - reported.most_ms);
    }
    const moved = h.node && node !== h.node;
    const kind = o.failed ? (moved ? "failover" : "recovery") : moved ? "switchover" : "restart";
    if (!o.unexplained && (o.failed || h.node)) h.incidents.push({ kind, time: e.at, from: h.node, to: node, ...downtime(o, e.at) });
  }
  closeOutage(h, e.at);
  change(h, e.at, "up", node);
  Object.assign(h, { node, since: e.at });
}

const downtime = (o, end) => ({ down_ms: Math.max(0, end - o.latest), most_ms: o.unbounded ? -1 : end - o.earliest });

// reconcile corrects the end of a history with the current status, because a node can have missed or discarded events.
function reconcile(h, g, status) {
  const asOf = Date.parse(status.as_of);
  if (h.last > asOf) return;
  const since = Date.parse(g.since) > 0 ? Date.parse(g.since) : asOf;
  const trouble = status.source === "leader" && status.troubles.find((t) => t.state !== "danger" && t.groups?.includes(g.name));
  const restate = (state, node) => {
    forget(h, Math.min(since, h.outage?.earliest ?? h.since));
    change(h, since, state, node);
  };
  if (trouble) {
    const at = asOf - (trouble.for_ms || 0);
    if (trouble.state !== "down") interrupt(h, at, Infinity);
    else if (!h.outage?.failed) fail(h, at, at);
  } else if (g.state === "running") {
    if (h.outage && since < h.outage.earliest) forget(h, h.outage.earliest); // No event says when the outage ended.
    else if (h.outage || h.node !== g.owner || since > h.since + clockTolerance) restate("up", g.owner);
  } else if (!h.outage && g.state !== "unmanaged") {
    restate(g.state === "stopped" && g.wanted === "stopped" ? "stopped" : "unknown");
  }
}

function finish(h, end) {
  const o = h.outage;
  if (o && !o.requested && o.latest < end) h.incidents.push({ kind: "ongoing", time: end, from: h.node, to: "", ...downtime(o, end) });
  closeOutage(h, end);
  const periods = h.changes.map((c, i) => ({ from: c.at, to: Math.min(h.changes[i + 1]?.at ?? end, end), state: c.state, node: c.node }));
  return { periods: periods.filter((p) => p.from > -Infinity && p.from < p.to), incidents: h.incidents };
}
