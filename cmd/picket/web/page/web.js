// The page as a node serves it, or picket web: it asks by HTTP, and only after a login. The login has two halves: a cookie
// that no script can read, and this one, which no other port of the same address can read. Neither opens anything alone.
import { h, patch } from "./dom.js";
import { elsewhere, prepare } from "./elsewhere.js";
import { start } from "./page.js";

const half = "picket";
const root = document.getElementById("page");

async function ask(path, params, signal) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(params || {})) for (const x of [v].flat()) q.append(k, x);
  let answer;
  try {
    answer = await fetch(path + "?" + q, { headers: { "X-Picket": localStorage.getItem(half) || "" }, cache: "no-store", signal });
  } catch {
    throw new Error("The browser cannot connect to " + location.host + ".");
  }
  if (answer.ok) return answer;
  const e = (await answer.json().catch(() => ({}))).error || { text: "The server responded with HTTP status " + answer.status + "." };
  const err = new Error(e.action ? e.text + "; " + e.action : e.text);
  if (answer.status === 401) {
    err.login = true;
    login(localStorage.getItem(half) && "Your login has expired or was revoked.");
  }
  throw err;
}

const way = {
  get: async (path, params) => {
    const end = AbortSignal.timeout(20000);
    return (await ask(path, params, end)).json();
  },
  async follow(since, tell, signal) {
    const body = (await ask("/v1/events", { since, follow: 1 }, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (;;) {
      const { done, value } = await body.read();
      if (done) return;
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      for (const l of lines) tell(JSON.parse(l));
    }
  },
  elsewhere,
};

function login(why) {
  const enter = (e) => {
    e.preventDefault();
    const token = document.getElementById("token").value.trim();
    open(token.slice(token.indexOf("#") + 1));
  };
  const local = location.protocol === "http:";
  patch(root, h("main", { key: "login" }, h("section", { class: "head off" },
    h("h1", {}, "Log in to picket"),
    why && h("p", { role: "alert" }, why),
    h("p", {}, local ? "Open the URL that picket web printed, or paste it here." :
      ["To create a login link, run ", h("kbd", {}, "picket web --token"), " as root on any node. Then open the link, or paste it here."]),
    h("form", { onsubmit: enter }, h("label", { for: "token" }, "Login link or token"),
      h("input", { id: "token", type: "text", autocomplete: "off" }), h("button", {}, "Log in")))));
  document.title = "picket: log in";
}

async function open(token) {
  try {
    const answer = await fetch("/login", { headers: { Authorization: "Bearer " + token }, cache: "no-store" });
    const got = await answer.json();
    if (answer.ok) localStorage.setItem(half, got.half);
    else if (!token.includes(".") || !localStorage.getItem(half)) return login(got.error.text); // beside a pass, an older login may do
  } catch {
    return login("The browser cannot connect to " + location.host + ".");
  }
  location.reload();
}

// A token, or the pass of another node's page, comes behind the #, which browsers send to nobody, and goes from the address at once.
addEventListener("hashchange", () => location.reload());
const token = location.hash.slice(1);
if (/^[\w.-]{40,}$/.test(token)) {
  history.replaceState(null, "", "/");
  open(token);
} else {
  start(root, way);
  prepare(way.get);
}
