// How a problem is laid out: its causes, its deadline and the steps of its remedy, each on its own line.
import { h } from "./dom.js";
import { formatDuration, formatTime } from "./words.js";

export const reasonCode = (c) => c && h("code", { title: "picket explain " + c }, c);

// labeled shows a label beside its lines, or nothing if there are none.
export const labeled = (kind, label, list) => list.length > 0 &&
  h("div", { class: "labeled " + kind }, h("span", { class: "label" }, label), h("ul", {}, list.map((x) => h("li", {}, x))));

const step = (s) => s.command ? [s.text + ": ", h("kbd", {}, s.command)] : s.text;

// advice shows the harmless steps of a remedy prominently, unless they are optional, and the others with a warning. An older
// daemon sends only the sentence action, which does not say whether it is harmless.
export function advice(remedy, action, isOptional = false) {
  if (!remedy?.length) return [labeled("unrated", "Check before use", action ? [action] : [])];
  const harmless = remedy.filter((s) => !s.destroys_data).map(step);
  return [isOptional ? labeled("optional", "Meanwhile", harmless) : labeled("todo", "What to do", harmless),
    labeled("risky", h("span", { class: "danger" }, "Can destroy data"), remedy.filter((s) => s.destroys_data).map(step))];
}

// deadline says until when picket handles the problem of a headline.
export function deadline(view, x) {
  if (x.act !== "wait") return false;
  if (!x.deadline_ms) return labeled("deadline", "Until", ["picket has not reported a deadline"]);
  const at = Date.parse(view.status.as_of) + x.deadline_ms;
  const left = at > view.now ? "in " + formatDuration(Math.ceil((at - view.now) / 1000) * 1000) : "due now";
  return labeled("deadline", "Until", [formatTime(at, view.now) + " (" + left + "), when picket takes its next step or asks for an operator"]);
}
