// The page itself: it asks every second, and draws what it is told.

const POLL = 1000; // ms between two questions
const HIDDEN_POLL = 10000; // the same in a background tab, whose title must stay true
const SILENT_AFTER = 2; // failed requests in a row
const state = { token: "", paused: false, timer: 0, asking: false, failures: 0, last: null };

function pulse(kind, text) {
  mark(byID("pulse"), "data-state", kind);
  put(byID("pulse-text"), text);
}

function show(cluster) {
  byID("main").hidden = false;
  byID("login").hidden = true;
  const leader = cluster.members.find((m) => m.id === cluster.leader);
  put(byID("cluster"), [plural(cluster.members.length, "member"), leader ? "leader " + (leader.name || leader.id) : "no leader",
    "term " + cluster.term, "cluster " + cluster.cluster].join(" · "));
  updateFindings(cluster);
  mark(byID("main"), "data-figures", "live");
  updateHealth(cluster);
  updateCapacity(cluster.members);
  updateQuotas(cluster);
  updateTraces(cluster.members);
  updateAdvice(cluster, state.token);
  updateMap(cluster);
  updateSteps(cluster);
  updateChart(cluster, Date.now());
  updateStages(cluster);
  updateSlowCount(cluster);
  updateSlow(cluster.members);
  updateWatch(cluster.members);
  updateMemory(cluster.members);
  updateClients(cluster.members);
  updateUsage(state.token);
  put(byID("note"), "A mailbox’s bar shows its depth, and the tick its high-water mark. “wait” and “service” are p50 · p99.");
}

function updateStages(cluster) {
  updateGates(cluster.members, byID("idle").checked);
  updateTable(cluster, byID("idle").checked);
}

// redrawFlow fits the pictures to a new width.
function redrawFlow() {
  if (!state.last) return;
  updateMap(state.last.cluster);
  drawChart();
}

async function ask() {
  if (state.asking) return;
  state.asking = true;
  const began = performance.now();
  let cluster = null, failure = null;
  try {
    const headers = state.token ? { Authorization: state.token } : {};
    const answer = await fetch("pipeline.json", { headers, cache: "no-store", credentials: "omit", signal: AbortSignal.timeout(5000) });
    if (answer.status === 401) {
      logIn(state.token ? "This user does not have the root role, or the login has expired." : "", answer.headers.get("Sluice-No-Login"));
      return;
    }
    if (!answer.ok) throw new Error((await answer.text()).slice(0, 200));
    cluster = await answer.json();
  } catch (e) {
    failure = e;
  } finally {
    state.asking = false;
  }
  if (state.paused) return;
  if (cluster) {
    state.failures = 0;
    state.last = { cluster, at: new Date() };
    pulse("live", "live");
    show(cluster);
  } else fail(failure);
  next(Math.max(100, (document.hidden ? HIDDEN_POLL : POLL) - (performance.now() - began)));
}

// fail handles a failed request. One that has timed out has taken as long as several others.
function fail(e) {
  const reason = e.name === "TimeoutError" ? "the request timed out" : e.name === "TypeError" ? "the connection failed" : e.message.trim();
  pulse("lost", "no response" + (state.last ? " for " + span((Date.now() - state.last.at) / 1000) : ""));
  if (++state.failures < SILENT_AFTER && e.name !== "TimeoutError") return;
  byID("main").hidden = false;
  mark(byID("main"), "data-figures", state.last ? "old" : "none");
  showSilence(state.last, reason);
}

function pause() {
  clearTimeout(state.timer);
  pulse("wait", "paused");
  document.title = "Paused · Sluice";
  if (byID("verdict").dataset.level !== "ok") return; // findings stay, so that they can be read
  showVerdict("none", "Paused", [make("li", {}, "Paused. There were no findings at " + clockTime(state.last.at) + ".")]);
}

function next(wait) {
  clearTimeout(state.timer);
  if (!state.paused) state.timer = setTimeout(ask, wait);
}

// logIn shows the form, unless the member has said why no login can work here.
function logIn(why, impossible) {
  state.token = "";
  byID("main").hidden = true;
  byID("login").hidden = false;
  byID("login-form").hidden = Boolean(impossible);
  pulse("wait", "waiting for a login");
  document.title = "Log in · Sluice";
  put(byID("login-error"), impossible || why);
}

async function authenticate(event) {
  event.preventDefault();
  const body = JSON.stringify({ name: byID("user").value, password: byID("password").value });
  try {
    const answer = await fetch("v3/auth/authenticate", { method: "POST", body, cache: "no-store", credentials: "omit" });
    if (answer.status === 404) throw new Error("This address has no login: open the page on a client URL.");
    const told = await answer.json();
    if (!answer.ok) throw new Error(told.message || "The login was refused.");
    state.token = told.token;
    byID("password").value = "";
    put(byID("login-error"), "");
    ask();
  } catch (e) {
    put(byID("login-error"), e.message);
  }
}

byID("login-form").addEventListener("submit", authenticate);
byID("pause").addEventListener("click", () => {
  state.paused = !state.paused;
  mark(byID("pause"), "aria-pressed", String(state.paused));
  if (state.paused) pause(); else ask();
});
byID("idle").addEventListener("change", () => state.last && updateStages(state.last.cluster));
addEventListener("resize", redrawFlow);
addEventListener("hashchange", redrawFlow);
document.addEventListener("visibilitychange", () => next(0));
ask();
