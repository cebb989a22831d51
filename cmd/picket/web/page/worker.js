// A service worker: it keeps the page's own files, so that a bookmark of a dead node still opens, and shows the way to another.
// The node is always asked first, and nothing of the cluster is kept.

const files = ["/", "/style.css", "/icon.svg", "/web.js", "/elsewhere.js", "/page.js", "/top.js", "/sections.js", "/folds.js",
  "/words.js", "/dom.js", "/table.js", "/timeline.js", "/availability.js"];
const patience = 3000; // milliseconds; a machine without power does not even refuse

let gone = false; // the page itself did not come, so its other files are not waited for

addEventListener("install", (e) => e.waitUntil(caches.open("page").then((c) => c.addAll(files)).then(() => skipWaiting())));

addEventListener("fetch", (e) => {
  const path = new URL(e.request.url).pathname;
  if (files.includes(path)) e.respondWith(file(path));
});

async function file(path) {
  const cache = await caches.open("page");
  const old = await cache.match(path);
  if (gone && old && path !== "/") return old;
  try {
    const answer = await fetch(path, { signal: old && AbortSignal.timeout(patience) });
    if (answer.ok) await cache.put(path, answer.clone());
    gone = false;
    return answer;
  } catch {
    gone = true;
    return old || Response.error();
  }
}
