// The load by user, host and prefix, as in sluice top.

const TOP_POLL = 1500, TOP_ROWS = 8;

const RATE_COLUMNS = [
  ["reads/s", (r) => r.reads, count], ["writes/s", (r) => r.writes, count],
  ["other/s", (r) => (r.requests || 0) - (r.reads || 0) - (r.writes || 0), count],
  ["in/s", (r) => r.received_bytes, bytes], ["out/s", (r) => r.sent_bytes, bytes], ["time/s", (r) => 1e6 * r.server_s, duration],
];
const TOP_COLUMNS = [...RATE_COLUMNS, ["watchers", (r) => r.watchers, count], ["leases", (r) => r.leases, count]];
const LOAD_TERMS = "in/s and out/s are the bytes that the members receive and send each second. time/s adds up the " +
  "durations of one second’s calls: 2 s means that two are in progress on average.";

// showLoads fills an element with a table for each kind of name that has rows.
function showLoads(target, report, columns) {
  const kinds = [["User or certificate", report.users], ["Host", report.hosts], ["Prefix", report.prefixes]];
  const tables = kinds.filter(([, t]) => t?.rows?.length > 0).map(([by, t]) => {
    const rows = t.rows.slice(0, TOP_ROWS), rest = [...t.rows.slice(TOP_ROWS), ...(t.others ? [t.others] : [])];
    const cells = (list, estimated) => columns.map(([, value, format]) => {
      const sum = list.reduce((total, r) => total + (value(r) || 0), 0);
      return sum < 0.05 ? "–" : (estimated ? "~" : "") + format(sum);
    });
    const lines = rows.map((r) => ({ cells: [r.name, ...cells([r], r.estimated)], texts: 1 }));
    if (rest.length) lines.push({ cells: ["(others)", ...cells(rest, t.rows.some((r) => r.estimated))], texts: 1 });
    return drawList([by, ...columns.map(([name]) => name)], lines);
  });
  const note = tables.length ? LOAD_TERMS : "No client has made a request.";
  replaceItems(target, [...tables, make("p", { class: "quiet note" }, note)]);
}

const pollTop = throttled(async () => {
  let notes;
  try {
    const top = await query("top");
    showLoads(byID("clients"), top, TOP_COLUMNS);
    notes = ["Rates cover " + Math.round(top.window_s) + " s. ~ marks an estimate.",
      top.missing && "The clients of " + top.missing.join(", ") + " are not counted.",
      top.unknown_leases && "Leases whose client is not known: " + top.unknown_leases + ".",
      top.keys_hidden && "Key prefixes need the root role and a client URL."];
  } catch (e) {
    byID("clients").replaceChildren();
    notes = ["The load is not known: " + reasonOf(e) + "."];
  }
  put(byID("clients-note"), notes.filter(Boolean).join(" "));
});

// updateTop asks only while its table can be seen, because every member then walks its watchers.
function updateTop() {
  if (!document.hidden && byID("clients").offsetParent) pollTop(TOP_POLL);
}
