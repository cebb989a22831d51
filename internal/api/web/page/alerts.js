// The alerts section: the targets, and the recent alerts with the outcome of each delivery.
import { h } from "./dom.js";
import { lines, row, showMore, stateLabel, table, unavailable } from "./table.js";
import { formatDuration, formatNames, formatTime, isKnownTime } from "./words.js";

const maxAlerts = 5;
const deliveryStates = new Map([["sent", ["good", "delivered"]], ["waits", ["warn", "not delivered yet"]], ["given-up", ["bad", "given up"]]]);
const deliveryState = (state) => stateLabel(...deliveryStates.get(state) ?? ["off", state || "nothing sent yet"]);

const receives = (t) => t.keepalive_ms ? "a keepalive every " + formatDuration(t.keepalive_ms) :
  (t.severity === "critical" ? "only critical" : t.severity + " and above") + (t.groups ? " for " + formatNames(t.groups) : "");

export function alerts(view, actions) {
  const a = view.alerts;
  if (!a || a.error) return unavailable(a);
  const newest = [...a.messages].reverse();
  const shown = view.showAll.alerts ? newest : newest.slice(0, maxAlerts);
  const item = (x) => [h("b", {}, (x.kind === "over" ? "resolved" : x.severity) + ": "), x.text];
  const delivery = (d) => [deliveryState(d.state), " ", d.target, d.state !== "sent" && d.text && h("small", { class: "line" }, d.text)];
  return [
    table("targets", "Alert targets", ["Target", "Last alert", "Time", "Receives", "Details"], a.targets.map((t) =>
      row({ kind: deliveryStates.get(t.state)?.[0] }, t.target, deliveryState(t.state), isKnownTime(t.at) && formatTime(t.at, view.now),
        receives(t), t.text))) ||
      h("p", { class: "quiet" }, "This node knows of no alert targets."),
    shown.length > 0 && h("h3", {}, "Recent alerts"),
    table("sent", "Recent alerts", ["Time", "Number", "Alert", "Delivery"], shown.map((m) =>
      row({}, formatTime(m.time, view.now), m.number, lines([...(m.items || []).map(item), m.more && "and " + m.more + " more"]),
        lines((m.deliveries || []).map(delivery))))),
    showMore(actions, "alerts", newest.length - shown.length),
  ];
}
