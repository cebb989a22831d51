// How the page says what the cluster says: ages, times, signs. Everything here is a function of its arguments.

// age says how long something took or is ago, in the largest unit that tells enough.
export function age(ms) {
  if (!(ms >= 0)) return "never";
  if (ms < 1000) return Math.round(ms) + " ms";
  const s = ms / 1000;
  if (s < 10) return s.toFixed(1) + " s";
  if (s < 120) return Math.round(s) + " s";
  if (s < 7200) return Math.round(s / 60) + " min";
  if (s < 172800) return Math.round(s / 3600) + " h";
  return Math.round(s / 86400) + " days";
}

// outage says how long something was down, and no more exactly than is known.
export function outage(x) {
  if (x.most_ms < 0) return "at least " + age(x.down_ms);
  if (x.down_ms === 0 && x.most_ms > 0) return "at most " + age(x.most_ms);
  return age(x.down_ms) + (x.most_ms >= x.down_ms + 1000 ? " to " + age(x.most_ms) : "");
}

// known tells a time from the one that stands for "not known".
export function known(t) {
  return Boolean(t) && !t.startsWith("0001-");
}

// clock is a time of this day, or a day and a time, as the reader's own clock has it.
export function clock(t, now) {
  const d = new Date(t);
  const time = d.toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", second: "2-digit", hour12: false });
  if (new Date(now).toDateString() === d.toDateString()) return time;
  return d.toLocaleDateString([], { day: "numeric", month: "short" }) + " " + time;
}

export function count(n, one, many) {
  return n + " " + (n === 1 ? one : many || one + "s");
}

// names lists some and counts the rest.
export function names(list, most = 4) {
  if (list.length <= most) return list.join(", ");
  return list.slice(0, most - 1).join(", ") + " and " + (list.length - most + 1) + " more";
}

// whole fills in the lists that an answer may leave out.
export function whole(s) {
  for (const k of ["troubles", "conditions", "lately", "nodes", "groups"]) s[k] ||= [];
  for (const n of s.nodes) {
    n.links ||= [];
    n.fence ||= [];
    if (n.watchdog) n.watchdog.doubts ||= [];
  }
  for (const g of s.groups) g.resources ||= [];
  if (s.brief) for (const k of ["troubles", "conditions"]) s.brief[k] ||= [];
  if (s.survives) s.survives.nodes ||= [];
  s.headlines ||= olderHeadlines(s);
  return s;
}

// A state is told by a sign and a word; the colour only repeats it.
const signs = { plain: "", bad: "✕", warn: "!", good: "✓", busy: "…", off: "–", unknown: "?" };

export const sign = (level) => signs[level] ?? signs.off;

// wanting are the copies of a group that cannot take over, and should.
export const wanting = (g) => (g.copies || []).filter((c) => c.cost || c.state === "failed" || c.state === "lost");

export function levelOfGroup(g) {
  if (g.runs_on) return wanting(g).length ? "warn" : "good";
  if (g.reason.code === "NOBODY_LEADS") return "busy"; // a headline says when that has lasted
  if (g.reason.code === "LAST_KNOWN" && g.state === "running") return "unknown"; // its node may be dead, and nobody can say so
  switch (g.state) {
    case "held":
    case "failed":
      return "bad";
    case "running":
      return g.resources.some((r) => r.state === "failed") || wanting(g).length ? "warn" : "good";
    case "starting":
    case "stopping":
      return "busy";
    case "unmanaged":
      return "warn";
  }
  return g.wanted === "started" ? "bad" : "off";
}

// levelOfNode is how a node is. here is the one that answers: its links are those to all others, whose fault may be theirs.
export function levelOfNode(n, here) {
  if (n.state === "lost" || n.state === "fencing" || n.state === "fenced") return "bad";
  if (n.state === "joining") return "busy";
  if (n.state === "left") return "off";
  if (n.mode && n.mode !== "active") return "warn";
  if (n.name !== here && n.links.some((l) => l.state !== "up") || n.fence.some((f) => f.state !== "ok") || !n.voter) return "warn";
  return "good";
}

const order = ["bad", "unknown", "warn", "busy", "off", "good"];

const collator = new Intl.Collator("en", { numeric: true });

// byName sorts node2 before node10.
export const byName = (a, b) => collator.compare(a.name, b.name);

// worstFirst sorts by level, then by name.
export function worstFirst(list, level) {
  return [...list].sort((a, b) => order.indexOf(level(a)) - order.indexOf(level(b)) || byName(a, b));
}

// virtualIPs returns the addresses of a group. An older daemon reports them only as the IDs of ip resources.
export const virtualIPs = (g) => g.addresses || g.resources.filter((r) => r.kind === "ip").map((r) => r.id.slice("ip:".length));

const urges = {
  now: { level: "bad", words: "Action required" },
  wait: { level: "busy", words: "Recovering automatically" },
  soon: { level: "warn", words: "Repair needed soon" },
  none: { level: "good", words: "" },
};

// urge is how a headline is shown. What a later daemon may add is not taken for harmless.
export function urge(headline) {
  if (headline.act === "none" && headline.codes) return { level: "off", words: "Requested by an operator" };
  return Object.hasOwn(urges, headline.act) ? urges[headline.act] : urges.now;
}

// olderHeadlines stand in for those that an older daemon does not send.
function olderHeadlines(s) {
  const list = (s.brief || s).troubles.map((t) => ({ act: t.state === "danger" ? "soon" : "now", text: t.text, action: t.action, groups: t.groups }));
  if (list.length) return list;
  if (s.state === "no-quorum") return [{ act: "now", text: "the cluster has no quorum" }];
  return [s.state === "ok" ? { act: "none", text: "the cluster is healthy" } : { act: "soon", text: "the cluster is degraded" }];
}
