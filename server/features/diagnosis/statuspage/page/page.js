// The page itself: it asks for the figures every second, and draws them.

const POLL = 1000; // ms between two requests
const HIDDEN_POLL = 10000; // the same in a background tab, whose title must stay true
const SILENT_AFTER = 2; // failed requests in a row
const OVERDUE = 2000; // ms after which a pending request makes the figures old
const state = { paused: false, timer: 0, asking: false, failures: 0, last: null };

function pulse(kind, text) {
  mark(byID("pulse"), "data-state", kind);
  put(byID("pulse-text"), text);
}

// withCurrentFigures removes the figures of members that have not responded, so that no view takes them for current.
function withCurrentFigures(cluster) {
  return { ...cluster, members: cluster.members.map((m) => m.reach === "live" ? m : { ...m, figures: undefined }) };
}

function showHeader(cluster, current) {
  const leader = cluster.members.find((m) => m.id === cluster.leader);
  const standing = current ? [leader ? "leader " + (leader.name || leader.id) : "no leader", "term " + cluster.term] : ["leader unknown"];
  put(byID("cluster"), [plural(cluster.members.length, "member"), ...standing, "cluster " + cluster.cluster].join(" · "));
}

function show(cluster) {
  byID("main").hidden = false;
  byID("login").hidden = true;
  showHeader(cluster, true);
  updateFindings(cluster);
  mark(byID("main"), "data-figures", "live");
  updateHealth(cluster);
  updateCapacity(cluster.members);
  updateQuotas(cluster);
  updateTraces(cluster.members);
  updateFlow(cluster);
  updateChart(cluster, Date.parse(cluster.at));
  updateHistory(cluster);
  pollMinute(RETRY_POLL);
  updateStages(cluster);
  updateSettings(cluster);
  updateSlowCount(cluster);
  updateSlow(cluster.members);
  updateWatch(cluster.members);
  updateMemory(cluster.members);
  updateTop();
  updateUsage();
}

// updateFlow draws the present, or the minute that was chosen in the chart.
function updateFlow(cluster) {
  const shown = past.chosen ? asCluster(past.minute || NO_RECORD) : cluster;
  updateMap(shown);
  updateSteps(shown);
  updateAdvice(shown);
}

function updateStages(cluster) {
  updateGates(cluster.members, byID("idle").checked);
  updateTable(cluster, byID("idle").checked);
}

// redrawFlow fits the pictures to a new width or minute.
function redrawFlow() {
  if (!state.last) return;
  updateFlow(state.last.cluster);
  drawChart();
}

// followURL shows the view and the minute that the URL names. Even a paused page fetches what a view has never had.
function followURL() {
  showView();
  followMinute();
  redrawFlow();
  if (!state.last) return;
  if (!past.history) updateHistory(state.last.cluster);
  if (!byID("clients").firstChild) updateTop();
}

async function ask() {
  if (state.asking) return;
  state.asking = true;
  const began = performance.now(), overdue = setTimeout(() => state.paused || showOld("the request is still pending"), OVERDUE);
  let cluster = null, failure = null;
  try {
    const response = await get("pipeline.json", 5000);
    if (asksForLogin(response)) {
      await showLogin(response);
      if (!document.hidden) next(LOGIN_POLL);
      return;
    }
    cluster = withCurrentFigures(await readJSON(response));
  } catch (e) {
    failure = e;
  } finally {
    clearTimeout(overdue);
    state.asking = false;
  }
  if (state.paused && state.last) return;
  if (cluster) {
    state.failures = 0;
    state.last = { cluster, at: new Date() };
    pulse("live", "live");
    show(cluster);
  } else fail(failure);
  if (state.paused) pause();
  next(Math.max(100, (document.hidden ? HIDDEN_POLL : POLL) - (performance.now() - began)));
}

function showNoResponse() { pulse("lost", "no response" + (state.last ? " for " + span((Date.now() - state.last.at) / 1000) : "")); }

// fail handles a failed request. One that has timed out has taken as long as several others.
function fail(e) {
  showNoResponse();
  if (++state.failures < SILENT_AFTER && e.name !== "TimeoutError") return;
  showOld(reasonOf(e));
}

// showOld dims everything, because this page's member does not respond.
function showOld(reason) {
  if (!byID("login").hidden) return;
  showNoResponse();
  mark(byID("chart"), "data-missed", "true");
  byID("main").hidden = false;
  mark(byID("main"), "data-figures", state.last ? "old" : "none");
  if (state.last) showHeader(state.last.cluster, false);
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

byID("pause").addEventListener("click", () => {
  state.paused = !state.paused;
  mark(byID("pause"), "aria-pressed", String(state.paused));
  if (state.paused) pause(); else ask();
});
byID("idle").addEventListener("change", () => state.last && updateStages(state.last.cluster));
addEventListener("resize", redrawFlow);
addEventListener("hashchange", followURL);
document.addEventListener("visibilitychange", () => next(0));
followURL();
ask();
