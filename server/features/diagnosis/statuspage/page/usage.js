// Usage by prefix. Key names are not part of pipeline.json, so the table has its own request, which only client URLs serve.

const USAGE_POLL = 5000; // ms between two requests

const pollUsage = throttled(async () => {
  let note;
  try {
    if (!await seesKeys()) return;
    const report = await readJSON(await get("admin/usage"));
    showUsage(report);
    note = "A row includes the indented rows below it. Compaction removes history." +
      (report.recent_seconds ? " Writes are averaged over the last " + duration(1e6 * report.recent_seconds) + "." : "") +
      (report.truncated ? " Small rows are left out: see sluice usage." : "");
  } catch (e) {
    if (e.status === 401) session.seesKeys = null; // the user's roles may have changed
    note = "The table is out of date: " + reasonOf(e) + ".";
  }
  put(byID("usage-note"), note);
});

function updateUsage() {
  if (!session.hasAdmin) put(byID("usage-note"), "Key names are shown only on a client URL.");
  else if (session.seesKeys === false) put(byID("usage-note"), "Key names need the root role.");
  else pollUsage(USAGE_POLL);
}

function showUsage(report) {
  quotaPrefixes.clear();
  for (const q of report.quotas || []) quotaPrefixes.set(q.rule, q.prefix);
  const size = (r) => r.live_bytes + r.history_bytes, seconds = report.recent_seconds;
  const row = (r, name) => ({
    cells: [name, count(r.keys), bytes(r.live_bytes), bytes(r.history_bytes),
      seconds ? count(r.recent_writes / seconds) : "–", seconds ? bytes(r.recent_bytes / seconds) : "–"],
    texts: 1, share: size(r) / size(report.total),
  });
  const rows = report.rows.map((r) => row(r, "  ".repeat(r.depth - 1) + r.prefix + (r.is_key ? " (key)" : "")));
  if (size(report.total) > 0) rows.push(row(report.total, "(in total)"));
  listOf(byID("usage"), ["prefix", "keys", "live", "history", "writes/s", "written/s"], rows, "The store is empty.");
}
