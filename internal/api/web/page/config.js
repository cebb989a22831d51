// The configuration section: the stored revisions, each of which expands to its text.
import { h } from "./dom.js";
import { expander, lines, row, stateLabel, table, unavailable } from "./table.js";
import { formatTime, isKnownTime } from "./words.js";

export function configuration(view, actions) {
  const c = view.config;
  if (!c || c.error) return unavailable(c);
  const state = (r) => r.pending_confirmation ? stateLabel("warn", "awaiting confirmation") : r.in_force ? stateLabel("good", "active") :
    stateLabel("off", r.unconfirmed ? "never confirmed" : "replaced");
  return [
    c.last_known && h("p", { class: "quiet" }, "No leader has confirmed this list, so it may be out of date."),
    table("revisions", "Configuration history", ["Revision", "State", "Applied", "By", "Changes"], [...c.revisions].reverse().map((r) =>
      row({ key: r.revision, toggle: expander(view, actions, "revision " + r.revision), details: () => source(view, r) }, r.revision, state(r),
        isKnownTime(r.applied) && formatTime(r.applied, view.now), r.by, lines([r.pending_confirmation?.text, ...r.summary])))) ||
      h("p", { class: "quiet" }, "No configuration has been applied."),
  ];
}

function source(view, r) {
  const x = view.details.get("revision " + r.revision);
  if (!x || x.error) return unavailable(x);
  return [
    h("p", { class: "quiet" }, x.withheld ? "This revision contains a secret that cannot be masked." : "Comments and recognized secrets are masked.",
      " To see the original, use ", h("kbd", {}, "picket config show"), " on a node."),
    !x.withheld && h("pre", { tabindex: 0, role: "group", "aria-label": "Text of revision " + r.revision }, x.source),
  ];
}
