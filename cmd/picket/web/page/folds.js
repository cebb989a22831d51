// What is said once for many: rows that are alike, and events of one cause. Everything here is a function of its arguments.

const few = 6; // rows in which nothing is wrong that stand by themselves
const alike = 3; // rows with one trouble that become one
const near = { again: 15 * 60e3, another: 15e3 }; // milliseconds within a story: until a retry, and until the next group

// fold makes lists of a list, in its order. Those for which kind says the same are one list, with that as its key, if there are
// enough of them; any other stands alone, without a key. kind says "" for what is in order.
export function fold(list, kind) {
  const by = new Map();
  for (const x of list) {
    const key = kind(x);
    if (!by.has(key)) by.set(key, []);
    by.get(key).push(x);
  }
  return list.flatMap((x) => {
    const key = kind(x);
    const of = by.get(key);
    if (of.length < (key ? alike : few + 1)) return [{ of: [x] }];
    return of[0] === x ? [{ key: key || "well", of }] : [];
  });
}

// trouble is equal for groups that are in the same state for the same reason.
export const trouble = (g) => [g.state, g.reason.code, g.state === "held" ? g.owner : ""].join(" ");

// stories makes lists of events, the newest story first and in it the newest event first. A story is what has one cause and
// no long pause.
export function stories(events) {
  const out = [];
  const going = new Map();
  for (const e of [...events].reverse()) {
    const story = e.cause && going.get(e.cause);
    const who = e.group || e.node;
    if (story && Math.abs(story.events.at(-1).at - e.at) <= (story.of.has(who) ? near.again : near.another)) {
      story.events.push(e);
      story.of.add(who);
    } else {
      out.push([e]);
      going.set(e.cause, { events: out.at(-1), of: new Set([who]) });
    }
  }
  return out;
}
