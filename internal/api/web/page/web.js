// The entry point of the web UI when the daemon or picket web serves it. It uses HTTP, and the API requires a login. A session has
// two halves, and a request needs both: a cookie, which scripts cannot read, and a value in localStorage, which pages on other
// ports of the same host cannot read.
import { h, patch } from "./dom.js";
import { keepPeerLinksFresh, peerLinks } from "./elsewhere.js";
import { start } from "./page.js";

const sessionKey = "picket";
const root = document.getElementById("page");

async function request(path, params, signal) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(params || {})) for (const x of [v].flat()) q.append(k, x);
  let response;
  try {
    response = await fetch(path + "?" + q, { headers: { "X-Picket": localStorage.getItem(sessionKey) || "" }, cache: "no-store", signal });
  } catch {
    throw new Error("The browser cannot connect to " + location.host + ".");
  }
  if (response.ok) return response;
  const e = (await response.json().catch(() => ({}))).error || { text: "The server responded with HTTP status " + response.status + "." };
  const err = new Error(e.action ? e.text + "; " + e.action : e.text);
  if (response.status === 401) {
    err.needsLogin = true;
    showLogin(localStorage.getItem(sessionKey) && "Your login has expired or was revoked.");
  }
  throw err;
}

const transport = {
  get: async (path, params) => {
    const timeout = AbortSignal.timeout(20000);
    return (await request(path, params, timeout)).json();
  },
  async follow(since, onEvent, signal) {
    const body = (await request("/v1/events", { since, follow: 1 }, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (;;) {
      const { done, value } = await body.read();
      if (done) return;
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      for (const l of lines) onEvent(JSON.parse(l));
    }
  },
  peerLinks,
};

function showLogin(message) {
  const submit = (e) => {
    e.preventDefault();
    const token = document.getElementById("token").value.trim();
    logIn(token.slice(token.indexOf("#") + 1));
  };
  const local = location.protocol === "http:";
  patch(root, h("main", { key: "login" }, h("section", { class: "head off" },
    h("h1", {}, "Log in to picket"),
    message && h("p", { role: "alert" }, message),
    h("p", {}, local ? "Open the URL that picket web printed, or paste it here." :
      ["To create a login link, run ", h("kbd", {}, "picket web --token"), " as root on any node. Then open the link, or paste it here."]),
    h("form", { onsubmit: submit }, h("label", { for: "token" }, "Login link or token"),
      h("input", { id: "token", type: "text", autocomplete: "off" }), h("button", {}, "Log in")))));
  document.title = "picket: log in";
}

async function logIn(token) {
  try {
    const response = await fetch("/login", { headers: { Authorization: "Bearer " + token }, cache: "no-store" });
    const body = await response.json();
    // If a pass (which contains a dot) is rejected, an existing session may still be valid, so the page reloads and tries that.
    if (response.ok) localStorage.setItem(sessionKey, body.half);
    else if (!token.includes(".") || !localStorage.getItem(sessionKey)) return showLogin(body.error.text);
  } catch {
    return showLogin("The browser cannot connect to " + location.host + ".");
  }
  location.reload();
}

// A login token, or a pass from another node's page, arrives in the URL fragment, which browsers do not send to servers. It is
// removed from the address bar immediately.
addEventListener("hashchange", () => location.reload());
const token = location.hash.slice(1);
if (/^[\w.-]{40,}$/.test(token)) {
  history.replaceState(null, "", "/");
  logIn(token);
} else {
  start(root, transport);
  keepPeerLinksFresh(transport.get);
}
