// The past minute that the Overview shows in place of the present. The URL names it, as in #at=2027-01-10T05:18Z.

const NO_RECORD = { members: [], findings: [] }; // stands for a minute that is loading or missing

function startOfMinute(ms) { return Math.floor(ms / MINUTE) * MINUTE; }

function isoMinute(ms) { return new Date(ms).toISOString().slice(0, 16); }

// chooseMinute shows a minute, or the present if at is 0.
function chooseMinute(at) {
  location.hash = at ? "at=" + isoMinute(at) + "Z" : "overview";
  followMinute(); // the next key may come before the event hashchange
}

function followMinute() {
  const at = startOfMinute(Date.parse(/^#at=(.*)/.exec(location.hash)?.[1].replaceAll("%3A", ":"))) || 0;
  if (at === past.chosen) return;
  Object.assign(past, { chosen: at, minute: null, settled: false });
  if (byID("minute-input") !== document.activeElement) {
    byID("minute-input").value = at ? isoMinute(at + zoneOffset(at)) : "";
  }
  showMinute("Loading…");
  if (state.last) loadMinute(); // otherwise a login may be needed first
}

async function loadMinute() {
  const at = past.chosen;
  if (!at || past.settled) return;
  const covers = (range) => timeline.now - at <= parseInt(range) * 60 * MINUTE;
  const range = covers(past.range) ? past.range : Object.keys(RANGE_POLLS).find(covers);
  if (range && range !== past.range) chooseRange(range);
  let minute = null, note, settled = timeline.now - at > MINUTE + SETTLING;
  try {
    minute = await query("incidents?at=" + new Date(at).toISOString());
    note = "As " + minute.seen_by + " saw it.";
  } catch (e) {
    settled &&= e.status === 410;
    note = "Nothing can be shown: " + reasonOf(e).replace(/^.*\dZ[^:]*: /, "") + "."; // without its time in UTC
  }
  if (past.chosen !== at) return;
  Object.assign(past, { minute, settled: settled || Boolean(minute) });
  showMinute(note);
}

const pollMinute = throttled(loadMinute);

// showMinute draws the chosen minute. The style sheet hides all that is live meanwhile.
function showMinute(note) {
  const { chosen, minute } = past;
  mark(document.body, "data-time", chosen ? "past" : "now");
  byID("chosen").hidden = !chosen;
  put(byID("chosen-text"), chosen ? "The past minute of " + minuteText(chosen) + ". " + note : "");
  byID("minute-verdict").hidden = byID("minute-panel").hidden = !minute;
  if (minute) showRecord(minute);
  showHistory();
  redrawFlow();
}

function showRecord(minute) {
  const { trouble, findings } = minute;
  mark(byID("minute-verdict"), "data-level", trouble ? trouble.level : "none");
  put(byID("minute-trouble"), trouble ? trouble.text : "This minute is not part of an incident.");
  put(byID("minute-calls"), callsText(minute) + " " + whoText(trouble || {}));
  replaceItems(byID("minute-findings"), (findings || []).filter((f) => f.text !== trouble?.text).map(drawFinding));
  replaceItems(byID("minute-events"), (minute.events || []).map(drawEvent));
  put(byID("minute-title"), "Requests, stages and clients at " + minuteText(past.chosen));
  const rows = minute.members.flatMap((m) => (m.stages || []).filter((s) => s.busy >= 0.01 || s.queue >= 0.1)
    .map((s) => ({
      cells: [m.name, s.name, duration(s.service_us), duration(s.wait_us), count(s.queue), percent(s.busy)],
      texts: 2, share: s.busy,
    })));
  listOf(byID("minute-stages"), ["member", "stage", "time per batch", "time in queue", "queued", "busy"], rows,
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

// stepMinute goes one minute back or ahead, but not into the future.
function stepMinute(direction) {
  const at = (past.chosen || startOfMinute(timeline.now)) + direction * MINUTE;
  if (direction < 0 || at <= timeline.now) chooseMinute(at);
}

const CHART_KEYS = { ArrowLeft: () => stepMinute(-1), ArrowRight: () => stepMinute(1), Escape: () => chooseMinute(0) };

byID("incidents").addEventListener("click", ({ target }) => {
  if (target.dataset.minute) chooseMinute(Number(target.dataset.minute));
});
byID("minute-input").addEventListener("change", ({ target }) => chooseMinute(Date.parse(target.value) || 0));
byID("chart").addEventListener("click", (event) => chooseMinute(pointedAt(event).minute));
byID("chart").addEventListener("keydown", ({ key }) => CHART_KEYS[key]?.());
byID("earlier").addEventListener("click", () => stepMinute(-1));
byID("later").addEventListener("click", () => stepMinute(1));
byID("present").addEventListener("click", () => {
  chooseMinute(0);
  byID("chart").focus({ preventScroll: true }); // the button is hidden now
});
