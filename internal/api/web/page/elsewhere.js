// Links to the web UI of the other nodes, for use when this node fails. Everything that they need is saved while this node still
// responds: the other nodes' addresses, both halves of a pass that carries the login over, and the page's files (worker.js).

const storageKey = "picket elsewhere";
const refreshInterval = 30000; // milliseconds

// keepPeerLinksFresh registers the service worker and refreshes the saved links periodically. get sends a request to the node.
export function keepPeerLinksFresh(get) {
  // Only picket web serves plain HTTP. It has no peers, and another program may use its port later.
  if (location.protocol !== "https:") return;
  // Registration fails if the browser does not trust the CA.
  navigator.serviceWorker?.register("worker.js").catch(() => {});
  const refresh = () => get("/elsewhere").then((a) => localStorage.setItem(storageKey, JSON.stringify(a)),
    (e) => e.needsLogin && clearInterval(timer));
  const timer = setInterval(refresh, refreshInterval);
  refresh();
}

// peerLinks returns the name of this node and the other nodes that serve the web UI, with the responsive ones first. If hasPass is
// true, their URLs carry the login over.
export function peerLinks() {
  const saved = JSON.parse(localStorage.getItem(storageKey) || "{}");
  const cookie = document.cookie.split("; ").find((c) => c.startsWith(saved.cookie + "="));
  const pass = cookie ? "#" + cookie.slice(saved.cookie.length + 1) + "." + saved.half : "";
  const others = (saved.others || []).map((o) => ({ ...o, url: o.url + pass }));
  return { node: saved.node, hasPass: Boolean(pass), others: others.sort((x, y) => Boolean(x.silent) - Boolean(y.silent)) };
}
