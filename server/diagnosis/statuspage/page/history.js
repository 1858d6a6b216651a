// The incident history: its range, its lists, and the minute that the reader has chosen.

const RANGE_POLLS = { "1h": 15000, "24h": 60000, "168h": 300000 }; // ms between two requests
const EVENTS_LISTED = 2, SETTLING = 8000; // ms after a change until the members have recorded it

const past = {
  range: "1h", history: null,
  chosen: 0, minute: null, // the start of the chosen minute, and its record once that has arrived
  standing: "", changed: -Infinity,
};

async function loadHistory() {
  const range = past.range;
  let note = "";
  try {
    const history = await query("incidents?since=" + range);
    if (range !== past.range) return;
    past.history = history;
    if (history.missing) note = "No history from " + history.missing.join(", ") + ".";
  } catch (e) {
    note = "The history is out of date: " + e.message;
  }
  put(byID("history-note"), note);
  if (past.history) showHistory(past.history);
}

const pollHistory = throttled(loadHistory);

// updateHistory asks more often after an election or a change of the findings.
function updateHistory(cluster) {
  const standing = JSON.stringify([cluster.term, cluster.findings.map((f) => [f.kind, f.member])]);
  if (past.standing && standing !== past.standing) past.changed = performance.now();
  past.standing = standing;
  if (document.hidden || byID("chart").clientWidth === 0) return;
  pollHistory(past.range === "1h" && performance.now() - past.changed < SETTLING ? 1500 : RANGE_POLLS[past.range]);
}

function eventText(e) { return dateTime(Date.parse(e.at)) + " " + e.text; }

function whoText(t) {
  if (!t.client) return "";
  return t.blamed ? "Caused by " + t.client + (t.prefix ? ", on the prefix " + t.prefix : "") + "."
    : "Heaviest client: " + t.client + "." + (t.prefix ? " Heaviest prefix: " + t.prefix : "");
}

function callsText(c) { return "Calls: " + count(c.slow || 0) + " slow, " + count(c.failed || 0) + " failed or refused, " + count(c.rejected || 0) + " rejected."; }

function drawIncident(i) {
  const when = dateTime(Date.parse(i.from)) + ", " + span((Date.parse(i.to) - Date.parse(i.from)) / 1000).replace("60 s", "1 min");
  return make("li", { "data-kind": i.level }, make("button", { type: "button", "data-minute": Date.parse(i.worst) }, when),
    make("span", {}, i.text, " ", make("span", { class: "quiet" }, callsText(i) + " " + whoText(i))));
}

function showHistory({ incidents, events, events_omitted: omitted = 0 }) {
  const drawEvent = (e) => make("li", { "data-kind": e.kind, title: e.text }, eventText(e));
  replaceItems(byID("chart-marks"), events.slice(-EVENTS_LISTED).map(drawEvent));
  replaceItems(byID("events-list"), events.toReversed().map(drawEvent));
  put(byID("events-count"), plural(events.length, "event") + (omitted ? ", without " + omitted + " older ones" : ""));
  byID("events").hidden = events.length <= EVENTS_LISTED;
  byID("incidents-panel").hidden = incidents.length === 0;
  replaceItems(byID("incidents"), incidents.toReversed().map(drawIncident));
  drawChart();
}

function chooseRange(range) {
  past.range = range;
  for (const button of byID("ranges").children) mark(button, "aria-pressed", String(button.dataset.range === range));
  loadHistory();
}

// chooseMinute shows a minute in place of the present, or the present again if at is 0.
async function chooseMinute(at) {
  past.chosen = at;
  let minute = null, note = "";
  try {
    if (at) minute = await query("incidents?at=" + new Date(at).toISOString());
  } catch (e) {
    note = " Nothing can be shown: " + e.message + ".";
  }
  if (past.chosen !== at) return;
  past.minute = minute;
  byID("chosen").hidden = !at;
  put(byID("chosen-text"), minute ? "Flow and advice show the minute of " + dateTime(at) + ", as " + minute.seen_by + " saw it." : note);
  byID("minute-panel").hidden = !minute;
  if (minute) showMinute(minute);
  redrawFlow();
}

function showMinute(minute) {
  put(byID("minute-title"), "The minute of " + dateTime(Date.parse(minute.at)));
  put(byID("minute-calls"), callsText(minute));
  replaceItems(byID("minute-findings"), minute.findings.map(drawFinding));
  listOf(byID("minute-stages"), ["member", "stage", "batch", "wait", "queue", "busy"], minute.members.flatMap((m) => (m.stages || [])
    .filter((s) => s.busy >= 0.01 || s.queue >= 0.1)
    .map((s) => ({ cells: [m.name, s.name, duration(s.service_us), duration(s.wait_us), count(s.queue), percent(s.busy)], texts: 2, share: s.busy }))),
  "No stage was busy or had a queue.");
  showLoads(byID("minute-top"), minute.top, RATE_COLUMNS);
  byID("minute-slow").replaceChildren(...(minute.slowest || []).map(drawSlow));
}

// asCluster gives a minute the form of pipeline.json, as far as the flow and the advice need it.
function asCluster(minute) {
  return {
    past: minute, mean_request: minute.mean_request, advice: minute.advice, findings: [],
    members: minute.members.map((m) => ({ name: m.name, reach: m.covered_s ? "live" : "silent" })),
  };
}

// stepMinute chooses the point before or after the chosen one.
function stepMinute(direction) {
  const minutes = (past.history ? past.history.points : []).map((p) => Date.parse(p.at));
  const next = direction < 0 ? minutes.findLast((at) => !past.chosen || at < past.chosen) : minutes.find((at) => past.chosen && at > past.chosen);
  if (next) chooseMinute(next);
}

byID("ranges").addEventListener("click", ({ target }) => target.dataset.range && chooseRange(target.dataset.range));
byID("incidents").addEventListener("click", ({ target }) => target.dataset.minute && chooseMinute(Number(target.dataset.minute)));
byID("chart").addEventListener("click", (event) => chooseMinute(minuteAt(event)));
byID("chart").addEventListener("keydown", ({ key }) => ({ ArrowLeft: () => stepMinute(-1), ArrowRight: () => stepMinute(1), Escape: () => chooseMinute(0) })[key]?.());
byID("earlier").addEventListener("click", () => stepMinute(-1));
byID("later").addEventListener("click", () => stepMinute(1));
byID("present").addEventListener("click", () => chooseMinute(0));
