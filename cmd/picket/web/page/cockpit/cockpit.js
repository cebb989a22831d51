// The page inside Cockpit: it asks the control socket as the user who has logged in there, or as root where he has turned on
// administrative access. There, and nowhere else, it offers to do something, and asks first. The daemon decides who may.
// https://cockpit-project.org/guide/latest/cockpit-http
import { h, patch } from "./dom.js";
import { start } from "./page.js";

const cockpit = window.cockpit;
const socket = cockpit.http("/run/picket/picket.sock", { superuser: "try" });

// failure is what a request that failed says, in the daemon's words where it answered. Only an answer can say that nothing was
// done.
function failure(ex, body) {
  let e = null;
  try {
    e = JSON.parse(body).error;
  } catch {
    e = { class: ex.problem === "access-denied" || ex.problem === "not-found" ? "unavailable" : "unknown", text:
      ex.problem === "access-denied" ? "You do not have permission to open picket's control socket. Turn on administrative access." :
        ex.problem ? "The picket daemon is not responding on this node. To check it, run: systemctl status picket" : ex.message };
  }
  const err = new Error(e.action ? e.text + "; " + e.action : e.text);
  err.undone = ["usage", "refused", "unavailable"].includes(e.class);
  return err;
}

const settled = (request) => new Promise((done, failed) => request.then(done, (ex, body) => failed(failure(ex, body))));

function at(path, params) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(params || {})) for (const x of [v].flat()) q.append(k, x);
  return path + "?" + q;
}

const way = {
  get: async (path, params) => JSON.parse(await settled(socket.get(at(path, params)))),
  follow(since, tell, signal) {
    const request = socket.get(at("/v1/events", { since, follow: 1 }));
    signal.addEventListener("abort", () => request.close("cancelled"));
    request.stream((data) => {
      const end = data.lastIndexOf("\n") + 1; // what is not told yet comes again
      for (const l of data.slice(0, end).split("\n")) if (l) tell(JSON.parse(l));
      return end;
    });
    return settled(request);
  },
  buttons(kind, item, status, again) {
    const list = kind === "node" ? ofNode(item) : ofGroup(item, status);
    return h("div", { class: "buttons" }, list.map((b) => h("button", { type: "button", onclick: () => ask(b, again) }, b.name)));
  },
};

function ofNode(n) {
  if (n.role === "witness") return [];
  if (n.mode !== "active") {
    return [{ name: "Bring online", op: { kind: "node-online", node: n.name }, what: "Bring " + n.name + " online?",
      then: "The node can run resource groups again, and groups that prefer it may move to it." }];
  }
  return [{ name: "Standby", op: { kind: "node-standby", node: n.name }, what: "Put " + n.name + " on standby?",
    then: "picket stops the node's resource groups gracefully and starts them on other nodes." }];
}

function ofGroup(g, status) {
  const others = status.nodes.filter((n) => n.role === "member" && n.name !== g.owner && n.state === "online" && n.mode === "active");
  const stop = { name: "Stop", op: { kind: "group-stop", group: g.name }, what: "Stop " + g.name + "?",
    then: "The group will be unavailable until you start it again." };
  const begin = { name: "Start", op: { kind: "group-start", group: g.name }, what: "Start " + g.name + "?",
    then: "picket starts the group on the best eligible node." };
  return [
    g.state === "running" && others.length > 0 && { name: "Move", op: { kind: "group-move", group: g.name }, what: "Move " + g.name + "?",
      then: "picket stops the group on " + g.owner + " and starts it on the target node. The group is unavailable during the switchover.", to: others.map((n) => n.name) },
    g.wanted === "started" && stop,
    (g.wanted === "stopped" || g.state === "failed") && !g.reason.code.endsWith("_START_FALSE") && begin,
    { name: "Clean up", op: { kind: "group-cleanup", group: g.name }, what: "Clear the recorded failures of " + g.name + "?",
      then: "This also clears the group's moves and bans, so that all of its nodes can try to start it again." },
  ].filter(Boolean);
}

// ask asks before it does something, and then says what came of it.
function ask(b, again) {
  const box = document.createElement("dialog");
  document.body.append(box);
  box.addEventListener("close", () => box.remove());
  const close = h("button", { type: "button", onclick: () => box.close() }, "Close");
  const carryOut = async (e) => {
    e.preventDefault();
    const to = box.querySelector("select");
    const op = { ...b.op, id: crypto.getRandomValues(new Uint32Array(4)).join("-"), ...(to && to.value && { to: to.value }) };
    patch(box, h("p", { role: "status" }, "Sending the request…"));
    try {
      const a = JSON.parse(await settled(socket.post("/v1/operate", op)));
      patch(box, h("p", { role: "status" }, a.text), (a.warnings || []).map((w) => h("p", {}, w)), close);
    } catch (err) {
      patch(box, h("p", { role: "alert" }, h("b", {}, err.undone ? "The operation was not performed. " :
        "The outcome is unknown. Check the status before you try again. "),
        err.message), close);
    }
    again();
  };
  patch(box, h("form", { onsubmit: carryOut }, h("h2", {}, b.what), h("p", {}, b.then),
    b.to && h("label", {}, "Target node ", h("select", {}, h("option", { value: "" }, "the next best node"),
      b.to.map((n) => h("option", { value: n }, n)))),
    h("div", { class: "buttons" }, h("button", {}, b.name), h("button", { type: "button", onclick: () => box.close() }, "Cancel"))));
  box.showModal();
}

// Cockpit's own choice of light or dark, which it tells all its pages.
function theme(style) {
  const is = style || localStorage.getItem("shell:style");
  if (is === "light" || is === "dark") document.documentElement.dataset.theme = is;
  else delete document.documentElement.dataset.theme;
}
addEventListener("storage", (e) => e.key === "shell:style" && theme());
addEventListener("cockpit-style", (e) => theme(e.detail.style));
theme();

start(document.getElementById("page"), way);
