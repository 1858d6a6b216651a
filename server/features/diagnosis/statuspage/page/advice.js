// The advice and the gates.

// pipeline.json names no key, so the culprit's prefix needs a request of its own, like the usage table.
const keyed = { advice: null };

const revealCulprit = throttled(async () => {
  try {
    if (await seesKeys()) keyed.advice = (await readJSON(await get("admin/cluster"))).pipeline.advice;
  } catch {
    keyed.advice = null; // the line without the prefix stays
  }
});

// withKeys returns the live advice with its prefix and the rule for it, once they have arrived.
function withKeys(advice) {
  if (advice.culprit) revealCulprit(USAGE_POLL);
  else keyed.advice = null;
  if (!keyed.advice || !keyed.advice.culprit) return advice;
  const evidence = advice.evidence.map((text) => text === advice.culprit ? keyed.advice.culprit : text);
  return advice.client && keyed.advice.client ? keyed.advice : { ...advice, evidence };
}

function updateAdvice({ advice, findings, calls, past: minute }) {
  put(byID("advice-title"), minute ? "Advice, as of " + dateTime(Date.parse(minute.judged_at)) : "Advice, from the last minute");
  const panel = byID("advice");
  const callsMatter = calls && (calls.record.reasons || calls.partial || calls.restarted);
  const onlyRepeatsFinding = !minute && advice && advice.finding && !advice.headline && !callsMatter;
  panel.hidden = !advice || Boolean(onlyRepeatsFinding);
  if (panel.hidden) return;
  if (!minute) advice = withKeys(advice);
  const evidence = advice.evidence.filter((text) => !findings.some((f) => f.text === text));
  mark(panel, "data-bottleneck", advice.bottleneck);
  const afterFinding = () => (advice.headline ? advice.summary.slice(advice.summary.lastIndexOf(advice.headline)) : calls.text);
  put(byID("advice-summary"), advice.finding && !minute ? afterFinding() : advice.summary);
  replaceItems(byID("advice-evidence"), evidence.map((text) => make("li", {}, text)));
  showTrace(advice.slowest_trace);
  const steps = (advice.steps || []).map((s) => "# on the machine or in the container of " + s.members.join(", ") + "\n" + s.command);
  put(byID("advice-command"), steps.join("\n") || advice.command || ""); // unchanged text keeps the user's selection
  put(byID("advice-keep"), advice.keep || "");
  put(byID("advice-undo-command"), advice.undo || "");
  byID("advice-undo").hidden = !advice.undo;
  byID("advice-command").hidden = !advice.command;
}

function showTrace(trace) {
  byID("advice-trace").hidden = !trace;
  if (!trace) return;
  put(byID("advice-trace-label"), "Slowest trace (" + duration(1e6 * trace.seconds) + " on " + trace.member + "):");
  put(byID("advice-trace-id"), trace.id);
  if (trace.url) mark(byID("advice-trace-id"), "href", trace.url);
  else byID("advice-trace-id").removeAttribute("href");
}

// updateGates lists the gates that have held or rejected anything, or all of them, the most often closed first.
function updateGates(members, idle) {
  const gates = members.flatMap((m) => ((m.figures && m.figures.gates) || []).map((g) => ({ ...g, member: m.name })));
  const shown = gates.filter((g) => idle || g.closed > 0 || g.waiting > 0 || g.refused > 0);
  shown.sort((a, b) => b.closed - a.closed || a.name.localeCompare(b.name));
  listOf(byID("gates"), ["gate", "member", "time closed", "average queue", "held", "rejected"], shown.map((g) => ({
    cells: [g.limit ? g.name + "=" + g.limit : g.name, g.member, Math.round(100 * g.closed) + " %", count(g.queue), count(g.held) + "/s", count(g.refused) + "/s"],
    texts: 2, share: g.closed,
  })), "No limit has held or rejected anything in the last ten seconds.");
}
