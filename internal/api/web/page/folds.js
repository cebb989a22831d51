// Pure functions that combine similar rows, and events that have the same cause, so that the page can show them as one row.

const maxHealthyRows = 6; // Up to this many healthy rows are shown individually.
const minSimilarRows = 3; // This many rows with the same problem are folded into one.
// The longest gap within a series of events, in milliseconds: before another event about a group or node that is already in the
// series, such as a retry, and before the first event about a different one.
const maxGap = { sameSubject: 15 * 60e3, otherSubject: 15e3 };

// fold partitions list into entries {key, members}, in the order of their first members. Items for which keyOf returns the same key
// share an entry if there are enough of them. Any other item gets its own entry, which has no key. keyOf must return "" for a
// healthy item.
export function fold(list, keyOf) {
  const byKey = new Map();
  for (const x of list) {
    const key = keyOf(x);
    if (!byKey.has(key)) byKey.set(key, []);
    byKey.get(key).push(x);
  }
  return list.flatMap((x) => {
    const key = keyOf(x);
    const members = byKey.get(key);
    if (members.length < (key ? minSimilarRows : maxHealthyRows + 1)) return [{ members: [x] }];
    return members[0] === x ? [{ key: key || "well", members }] : [];
  });
}

// problemKey returns the same string for groups that are in the same state for the same reason.
export const problemKey = (g) => [g.state, g.reason.code, g.service?.state, g.service?.code, g.state === "held" ? g.owner : ""].join(" ");

// groupRelatedEvents partitions events into series, each of which has a single cause and no gap longer than maxGap. Both the series
// and the events within them are ordered newest first.
export function groupRelatedEvents(events) {
  const out = [];
  const latestByCause = new Map();
  for (const e of [...events].reverse()) {
    const series = e.cause && latestByCause.get(e.cause);
    const subject = e.group || e.node;
    if (series && Math.abs(series.events.at(-1).at - e.at) <= (series.subjects.has(subject) ? maxGap.sameSubject : maxGap.otherSubject)) {
      series.events.push(e);
      series.subjects.add(subject);
    } else {
      out.push([e]);
      latestByCause.set(e.cause, { events: out.at(-1), subjects: new Set([subject]) });
    }
  }
  return out;
}
