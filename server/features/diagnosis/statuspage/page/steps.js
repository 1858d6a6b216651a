// The mean request's time by step, as a waterfall.

const STEPS_SHOWN = 7; // the shorter ones share a row

// counted reports whether a member's calls are in the mean request and the chart.
function counted(m) { return Boolean(m.figures && m.figures.load); }

function byLength(steps) { return [...steps].sort((a, b) => b.mean_us - a.mean_us); }

function longestStep(request) { return request && byLength(request.steps)[0]; }

// stepPlace names the members of a step. In the steps of the network they only wait, and may not be the cause.
function stepPlace(step) {
  const members = step.members.join(", ");
  return step.group === "peers" ? members + (step.members.length > 1 ? " wait" : " waits") : "on " + members;
}

function drawStep(step, start, request) {
  const share = step.mean_us / request.mean_us, longest = step === longestStep(request);
  const bar = make("i", {});
  bar.style.marginLeft = 100 * start / request.mean_us + "%";
  bar.style.width = 100 * share + "%";
  const about = step.members ? [make(longest ? "strong" : "span", {}, stepPlace(step)), step.meaning ? ": " + step.meaning : ""] : [];
  const title = step.members ? duration(step.waiting_us) + " waiting, " + duration(Math.max(0, step.mean_us - step.waiting_us)) + " working" : "";
  return make("li", { "data-step": step.name, "data-longest": String(longest), title }, make("b", {}, step.name),
    make("span", { class: "about" }, ...about), make("span", { class: "span", "aria-hidden": "true" }, bar),
    make("span", { class: "num" }, duration(step.mean_us)), make("span", { class: "num" }, percent(share)));
}

function updateSteps({ members, mean_request: request, past: minute }) {
  const steps = request ? request.steps : [];
  const shown = byLength(steps).slice(0, STEPS_SHOWN).filter((s) => s.mean_us >= request.mean_us / 200);
  const rows = steps.filter((s) => shown.includes(s));
  const rest = steps.filter((s) => !shown.includes(s)).reduce((sum, s) => sum + s.mean_us, 0);
  if (rest > 0) rows.push({ name: "other steps", mean_us: rest });
  let start = 0;
  replaceItems(byID("steps"), rows.map((step) => {
    const row = drawStep(step, start, request);
    start += step.mean_us;
    return row;
  }));
  byID("steps-note").hidden = minute === NO_RECORD;
  const missing = members.filter((m) => minute ? m.reach !== "live" : !counted(m)).map((m) => m.name || m.id);
  put(byID("steps-note"), (request ? "The time between client and member is not included." : "No request has finished in " + (minute ? "that minute." : "the last ten seconds.")) +
    (missing.length ? " Calls to " + missing.join(", ") + " are not counted." : ""));
}
