// The incident history: its range and its lists.

const RANGE_POLLS = { "1h": 15000, "24h": 60000, "168h": 300000 }; // ms between two requests
const RETRY_POLL = 1500; // the same after a failure or a change
const EVENTS_LISTED = 2, SETTLING = 8000; // ms after a change until the members have recorded it

const past = {
  range: "1h", history: null, failed: false,
  chosen: 0, minute: null, // the start of the chosen minute, and its record once that has arrived
  settled: false, // another request for that minute would give the same result
  standing: "", changed: -Infinity,
};

async function loadHistory() {
  const range = past.range;
  let history = null, note = "";
  try {
    history = await query("incidents?since=" + range);
    if (history.missing) note = "No history from " + history.missing.join(", ") + ".";
  } catch (e) {
    note = "The history is out of date: " + reasonOf(e) + ".";
  }
  if (range !== past.range) return;
  Object.assign(past, { history: history || past.history, failed: !history });
  put(byID("history-note"), note);
  showHistory();
}

const pollHistory = throttled(loadHistory);

// updateHistory asks more often after a failure, an election or a change of the findings.
function updateHistory(cluster) {
  const standing = JSON.stringify([cluster.term, cluster.findings.map((f) => [f.kind, f.member])]);
  if (past.standing && standing !== past.standing) past.changed = performance.now();
  past.standing = standing;
  if (document.hidden || byID("chart").clientWidth === 0) return;
  const soon = past.failed || past.range === "1h" && performance.now() - past.changed < SETTLING;
  pollHistory(soon ? RETRY_POLL : RANGE_POLLS[past.range]);
}

function eventText(e) { return dateTime(Date.parse(e.at)) + " " + e.text; }

function drawEvent(e) {
  const undo = e.command ? [" To preview the undo:", make("code", { class: "command" }, e.command)] : [];
  return make("li", { "data-key": e.at + e.text, "data-kind": e.kind, title: e.text }, eventText(e), ...undo);
}

const ROLES = { writer: "Most bytes written by ", affected: "Affected client: " };

function whoText({ client, prefix, blamed, role }) {
  if (!client) return "";
  if (blamed) return "Caused by " + client + (prefix ? ", on the prefix " + prefix : "") + ".";
  const [who, what] = ROLES[role] ? [ROLES[role], " Prefix: "] : ["Heaviest client: ", " Heaviest prefix: "];
  return who + client + "." + (prefix ? what + prefix : "");
}

function callsText({ slow = 0, failed = 0, rejected = 0 }) {
  return `Calls: ${count(slow)} slow, ${count(failed)} failed or refused, ${count(rejected)} rejected.`;
}

function drawIncident(i) {
  const from = Date.parse(i.from), to = Date.parse(i.to), current = String(from <= past.chosen && past.chosen < to);
  const when = minuteText(from) + ", " + duration(1000 * (to - from));
  return make("li", { "data-key": i.from, "data-kind": i.level, "aria-current": current },
    make("button", { type: "button", "data-minute": Date.parse(i.worst) }, when),
    make("span", {}, i.text, " ", make("span", { class: "quiet" }, callsText(i) + " " + whoText(i))));
}

function showHistory() {
  if (!past.history) return;
  const { incidents, events, events_omitted: omitted = 0 } = past.history;
  replaceItems(byID("chart-marks"), events.slice(-EVENTS_LISTED).map(drawEvent));
  replaceItems(byID("events-list"), events.toReversed().map(drawEvent));
  put(byID("events-count"), plural(events.length, "event") + (omitted ? ", without " + omitted + " older ones" : ""));
  byID("events").hidden = events.length <= (past.chosen ? 0 : EVENTS_LISTED); // a past minute hides the latest
  byID("incidents-panel").hidden = incidents.length === 0;
  replaceItems(byID("incidents"), incidents.toReversed().map(drawIncident));
  drawChart();
}

function chooseRange(range) {
  past.range = range;
  for (const button of byID("ranges").children) mark(button, "aria-pressed", String(button.dataset.range === range));
  loadHistory();
}

byID("ranges").addEventListener("click", ({ target }) => target.dataset.range && chooseRange(target.dataset.range));
