// Requests to the member that serves the page.

// seesKeys is null until it is known whether this user may see key names at this address.
const session = { token: "", hasAdmin: true, seesKeys: null };

// send leaves it to the browser to add a proxy's password or cookie. It refuses a password that is part of the URL.
function send(path, options, timeout = 10000) {
  const url = new URL(path, location.origin + location.pathname);
  return fetch(url, { ...options, cache: "no-store", signal: AbortSignal.timeout(timeout) });
}

function get(path, timeout) {
  return send(path, { headers: session.token ? { Authorization: session.token } : {} }, timeout);
}

// readJSON returns a response's value, or throws an error that has its status.
async function readJSON(response) {
  if (response.ok) return response.json();
  const { status } = response, text = (await response.text()).trim();
  const { error, message } = text.startsWith("{") ? JSON.parse(text) : { error: !text.startsWith("<") && text };
  const ofProxy = status === 401 ? "a proxy asks for a login, so reload the page" : "a proxy sent the status " + status;
  throw Object.assign(new Error((message || error || ofProxy).slice(0, 200)), { status });
}

function reasonOf(e) {
  return { TimeoutError: "the request timed out", TypeError: "the connection failed" }[e.name] || e.message;
}

// query returns the result of "top" or "incidents?...". Only a client URL has the routes that name keys.
async function query(path) {
  const admin = session.hasAdmin, response = await get((admin ? "admin/" : "pipeline/") + path);
  if (response.status !== 404 || !admin) return readJSON(response);
  session.hasAdmin = false;
  return query(path);
}

// seesKeys guards the routes that need root. Their refusal would be logged, and open the browser's password dialogue.
async function seesKeys() { return session.seesKeys ??= !(await query("top")).keys_hidden && session.hasAdmin; }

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
