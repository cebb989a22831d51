// Pure functions that format and classify the cluster's data for display: durations, times, severity levels and their signs.

// formatDuration formats milliseconds in the largest unit that is precise enough. A negative or missing value means "never".
export function formatDuration(ms) {
  if (!(ms >= 0)) return "never";
  if (ms < 1000) return Math.round(ms) + " ms";
  const s = ms / 1000;
  if (s < 10) return s.toFixed(1) + " s";
  if (s < 120) return Math.round(s) + " s";
  if (s < 7200) return Math.round(s / 60) + " min";
  if (s < 172800) return Math.round(s / 3600) + " h";
  return Math.round(s / 86400) + " days";
}

// formatDowntime formats the duration of an outage, as a bound or a range if it is not known exactly.
export function formatDowntime(x) {
  if (!x.down_ms && !x.most_ms) return "unknown";
  if (x.most_ms < 0) return "at least " + formatDuration(x.down_ms);
  if (x.down_ms === 0 && x.most_ms > 0) return "at most " + formatDuration(x.most_ms);
  return formatDuration(x.down_ms) + (x.most_ms >= x.down_ms + 1000 ? " to " + formatDuration(x.most_ms) : "");
}

// isKnownTime reports whether a timestamp is present and is not Go's zero time, which means "unknown".
export function isKnownTime(t) {
  return Boolean(t) && !t.startsWith("0001-");
}

// formatTime formats t in the browser's time zone. It includes the date unless t is on the same day as now.
export function formatTime(t, now) {
  const d = new Date(t);
  const time = d.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", second: "2-digit", hour12: false });
  if (new Date(now).toDateString() === d.toDateString()) return time;
  return d.toLocaleDateString([], { day: "numeric", month: "short" }) + " " + time;
}

export function formatCount(n, singular, plural) {
  return n + " " + (n === 1 ? singular : plural || singular + "s");
}

// formatNames joins a list of names. If there are more than limit, it shows the first few and counts the rest.
export function formatNames(list, limit = 4) {
  if (list.length <= limit) return list.join(", ");
  return list.slice(0, limit - 1).join(", ") + " and " + (list.length - limit + 1) + " more";
}

// normalizeStatus adds the lists that a status response may omit. It modifies s and returns it.
export function normalizeStatus(s) {
  for (const k of ["troubles", "conditions", "lately", "nodes", "groups"]) s[k] ||= [];
  for (const n of s.nodes) {
    n.links ||= [];
    n.fence ||= [];
    if (n.watchdog) n.watchdog.doubts ||= [];
  }
  for (const g of s.groups) g.resources ||= [];
  if (s.brief) for (const k of ["troubles", "conditions"]) s.brief[k] ||= [];
  if (s.survives) s.survives.nodes ||= [];
  s.headlines ||= [];
  for (const x of s.headlines) for (const k of ["why", "remedy"]) x[k] ||= [];
  const interrupted = new Set(s.groups.filter((g) => g.service?.outage).map((g) => g.name));
  for (const x of s.headlines) x.outage = (x.groups || []).some((name) => interrupted.has(name));
  return s;
}

// Every state is shown with a sign and a word, so that nothing depends on color alone.
const signs = { plain: "", bad: "✕", warn: "!", good: "✓", busy: "…", off: "–", unknown: "?" };

export const sign = (level) => signs[level] ?? signs.off;

// degradedReplicas returns the replicas of a group that should be able to take over but cannot.
export const degradedReplicas = (g) => (g.copies || []).filter((c) => c.cost || c.state === "failed" || c.state === "lost");

export const hasFailed = (r) => r.state === "failed" || Boolean(r.failure);

// isLastKnown reports whether a group is shown as running although its node may have failed unnoticed.
export const isLastKnown = (g) => g.reason.code === "LAST_KNOWN" && g.state === "running" && g.service?.state !== "served";

export function levelOfGroup(g) {
  if (g.service?.outage && g.service.state === "not-served") return "bad";
  if (g.service?.state === "unknown" && g.state === "running") return "unknown";
  if (g.runs_on) return degradedReplicas(g).length ? "warn" : "good";
  if (g.reason.code === "NOBODY_LEADS") return "busy"; // A headline reports this if it persists.
  if (isLastKnown(g)) return "unknown";
  switch (g.state) {
    case "held":
    case "failed":
      return "bad";
    case "running":
      return g.resources.some(hasFailed) || degradedReplicas(g).length ? "warn" : "good";
    case "starting":
    case "stopping":
      return g.service?.outage ? "warn" : "busy";
    case "unmanaged":
      return "warn";
  }
  return g.wanted === "started" ? "bad" : "off";
}

// levelOfNode returns the severity level of a node. localNode is the name of the responding node. Its links are ignored, because
// they lead to all the other nodes, and a fault may be at the other end.
export function levelOfNode(n, localNode) {
  if (n.state === "lost" || n.state === "fencing" || n.state === "fenced") return "bad";
  if (n.state === "joining") return "busy";
  if (n.state === "left") return "off";
  if (n.mode && n.mode !== "active") return "warn";
  if (n.name !== localNode && n.links.some((l) => l.state !== "up") || n.fence.some((f) => f.state !== "ok") || !n.voter) return "warn";
  return "good";
}

const levelOrder = ["bad", "unknown", "warn", "busy", "off", "good"];

const collator = new Intl.Collator("en", { numeric: true });

// byName sorts node2 before node10.
export const byName = (a, b) => collator.compare(a.name, b.name);

// worstFirst sorts by level, then by name.
export function worstFirst(list, level) {
  return [...list].sort((a, b) => levelOrder.indexOf(level(a)) - levelOrder.indexOf(level(b)) || byName(a, b));
}

export const virtualIPs = (g) => g.addresses || [];

const urgencies = {
  now: { level: "bad", label: "Action required" },
  wait: { level: "busy", label: "Recovering automatically" },
  soon: { level: "warn", label: "Repair needed soon" },
  none: { level: "good", label: "" },
};

// urgencyOf returns the severity level and the label of a headline. An unknown value of act, which a newer daemon might send, is
// treated as the most urgent.
export function urgencyOf(headline) {
  if (headline.act === "none" && headline.codes) return { level: "off", label: "Requested by an operator" };
  if (headline.act === "wait" && headline.outage) return { level: "warn", label: "Outage: picket is trying to recover" };
  if (headline.act === "wait" && !headline.deadline_ms) return { ...urgencies.wait, level: "warn" };
  return Object.hasOwn(urgencies, headline.act) ? urgencies[headline.act] : urgencies.now;
}
