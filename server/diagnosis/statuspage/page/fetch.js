// Requests to the member that serves the page.

const session = { token: "", hasAdmin: true };

function get(path, timeout = 10000) {
  const headers = session.token ? { Authorization: session.token } : {};
  return fetch(path, { headers, cache: "no-store", credentials: "omit", signal: AbortSignal.timeout(timeout) });
}

// query returns the result of "top" or "incidents?...". Only a client URL has the routes that name keys.
async function query(path) {
  let response = await get((session.hasAdmin ? "admin/" : "pipeline/") + path);
  if (response.status === 404 && session.hasAdmin) {
    session.hasAdmin = false;
    response = await get("pipeline/" + path);
  }
  const text = await response.text();
  if (!response.ok) throw new Error(text.startsWith("{") ? JSON.parse(text).error : text.trim());
  return JSON.parse(text);
}

// throttled returns a function that runs work, unless it is running or has ended less than pause ms ago.
function throttled(work) {
  let ended = -Infinity;
  return async (pause) => {
    if (performance.now() - ended < pause) return;
    ended = Infinity;
    try {
      await work();
    } finally {
      ended = performance.now();
    }
  };
}
