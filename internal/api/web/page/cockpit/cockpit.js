// The entry point of the web UI in Cockpit. It connects to the control socket as the logged-in user, or as root if that user has
// turned on administrative access. Only this page offers operations that change the cluster, and it asks for confirmation first.
// The daemon authorizes each operation. See https://cockpit-project.org/guide/latest/cockpit-http.
import { h, patch } from "./dom.js";
import { start } from "./page.js";

const cockpit = window.cockpit;
const socket = cockpit.http("/run/picket/picket.sock", { superuser: "try" });

// requestError converts a failed request to an Error, using the daemon's message if it responded. notPerformed is true only if the
// request certainly had no effect: the daemon said so, or the socket could not be opened.
function requestError(ex, body) {
  let e = null;
  try {
    e = JSON.parse(body).error;
  } catch {
    e = { class: ex.problem === "access-denied" || ex.problem === "not-found" ? "unavailable" : "unknown", text:
      ex.problem === "access-denied" ? "You do not have permission to open picket's control socket. Turn on administrative access." :
        ex.problem ? "The picket daemon is not responding on this node. To check it, run: systemctl status picket" : ex.message };
  }
  const err = new Error(e.action ? e.text + "; " + e.action : e.text);
  err.notPerformed = ["usage", "refused", "unavailable"].includes(e.class);
  return err;
}

const toPromise = (request) => new Promise((done, failed) => request.then(done, (ex, body) => failed(requestError(ex, body))));

function withQuery(path, params) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(params || {})) for (const x of [v].flat()) q.append(k, x);
  return path + "?" + q;
}

const transport = {
  get: async (path, params) => JSON.parse(await toPromise(socket.get(withQuery(path, params)))),
  follow(since, onEvent, signal) {
    const request = socket.get(withQuery("/v1/events", { since, follow: 1 }));
    signal.addEventListener("abort", () => request.close("cancelled"));
    request.stream((data) => {
      const end = data.lastIndexOf("\n") + 1; // Cockpit passes the unconsumed partial line again.
      for (const l of data.slice(0, end).split("\n")) if (l) onEvent(JSON.parse(l));
      return end;
    });
    return toPromise(request);
  },
  buttons(kind, item, status, refresh) {
    const list = kind === "node" ? nodeOperations(item) : groupOperations(item, status);
    return h("div", { class: "buttons" }, list.map((b) => h("button", { type: "button", onclick: () => confirmAndRun(b, refresh) }, b.name)));
  },
};

function nodeOperations(n) {
  if (n.role === "witness" || n.role === "replica") return [];
  if (n.mode !== "active") {
    return [{ name: "Bring online", op: { kind: "node-online", node: n.name }, question: "Bring " + n.name + " online?",
      effect: "The node can run resource groups again, and groups that prefer it may move to it." }];
  }
  return [{ name: "Standby", op: { kind: "node-standby", node: n.name }, question: "Put " + n.name + " on standby?",
    effect: "picket stops the node's resource groups gracefully and starts them on other nodes." }];
}

function groupOperations(g, status) {
  const others = status.nodes.filter((n) => n.role === "member" && n.name !== g.owner && n.state === "online" && n.mode === "active");
  const stop = { name: "Stop", op: { kind: "group-stop", group: g.name }, question: "Stop " + g.name + "?",
    effect: "The group will be unavailable until you start it again." };
  const begin = { name: "Start", op: { kind: "group-start", group: g.name }, question: "Start " + g.name + "?",
    effect: "picket starts the group on the best eligible node." };
  return [
    g.state === "running" && others.length > 0 && { name: "Move", op: { kind: "group-move", group: g.name }, question: "Move " + g.name + "?",
      effect: "picket stops the group on " + g.owner + " and starts it on the target node. The group is unavailable during the switchover.", to: others.map((n) => n.name) },
    g.wanted === "started" && stop,
    (g.wanted === "stopped" || g.state === "failed") && !g.reason.code.endsWith("_START_FALSE") && begin,
    { name: "Clean up", op: { kind: "group-cleanup", group: g.name }, question: "Clear the recorded failures of " + g.name + "?",
      effect: "This also clears the group's moves and bans, so that all of its nodes can try to start it again." },
  ].filter(Boolean);
}

// confirmAndRun asks the user to confirm an operation, sends it to the daemon and shows the result.
function confirmAndRun(b, refresh) {
  const dialog = document.createElement("dialog");
  document.body.append(dialog);
  dialog.addEventListener("close", () => dialog.remove());
  const close = h("button", { type: "button", onclick: () => dialog.close() }, "Close");
  const run = async (e) => {
    e.preventDefault();
    const to = dialog.querySelector("select");
    const op = { ...b.op, id: crypto.getRandomValues(new Uint32Array(4)).join("-"), ...(to && to.value && { to: to.value }) };
    patch(dialog, h("p", { role: "status" }, "Sending the request…"));
    try {
      const a = JSON.parse(await toPromise(socket.post("/v1/operate", op)));
      patch(dialog, h("p", { role: "status" }, a.text), (a.warnings || []).map((w) => h("p", {}, w)), close);
    } catch (err) {
      patch(dialog, h("p", { role: "alert" }, h("b", {}, err.notPerformed ? "The operation was not performed. " :
        "The outcome is unknown. Check the status before you try again. "),
        err.message), close);
    }
    refresh();
  };
  patch(dialog, h("form", { onsubmit: run }, h("h2", {}, b.question), h("p", {}, b.effect),
    b.to && h("label", {}, "Target node ", h("select", {}, h("option", { value: "" }, "the next best node"),
      b.to.map((n) => h("option", { value: n }, n)))),
    h("div", { class: "buttons" }, h("button", {}, b.name), h("button", { type: "button", onclick: () => dialog.close() }, "Cancel"))));
  dialog.showModal();
}

// applyTheme applies the light or dark theme that the user has selected in Cockpit, which announces changes to all its pages.
function applyTheme(style) {
  const choice = style || localStorage.getItem("shell:style");
  if (choice === "light" || choice === "dark") document.documentElement.dataset.theme = choice;
  else delete document.documentElement.dataset.theme;
}
addEventListener("storage", (e) => e.key === "shell:style" && applyTheme());
addEventListener("cockpit-style", (e) => applyTheme(e.detail.style));
applyTheme();

start(document.getElementById("page"), transport);
