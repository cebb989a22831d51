// A service worker that caches the page's files, so that a bookmark of a failed node still opens and shows links to the other
// nodes. Each page load tries the node first, and no cluster data is cached.

const files = ["/", "/style.css", "/icon.svg", "/web.js", "/elsewhere.js", "/page.js", "/top.js", "/sections.js", "/folds.js",
  "/words.js", "/dom.js", "/table.js", "/timeline.js", "/advice.js", "/alerts.js", "/config.js"];
// The timeout, in milliseconds, for a file that is cached. A machine without power does not even refuse the connection.
const fetchTimeout = 3000;

// unreachable is true if the latest fetch failed. The page's other files are then served from the cache without waiting.
let unreachable = false;

addEventListener("install", (e) => e.waitUntil(caches.open("page").then((c) => c.addAll(files)).then(() => skipWaiting())));

addEventListener("fetch", (e) => {
  const path = new URL(e.request.url).pathname;
  if (files.includes(path)) e.respondWith(fetchOrCached(path));
});

async function fetchOrCached(path) {
  const cache = await caches.open("page");
  const cached = await cache.match(path);
  if (unreachable && cached && path !== "/") return cached;
  try {
    const response = await fetch(path, { signal: cached && AbortSignal.timeout(fetchTimeout) });
    if (response.ok) await cache.put(path, response.clone());
    unreachable = false;
    return response;
  } catch {
    unreachable = true;
    return cached || Response.error();
  }
}
