// The calls' p50 and p99, with marks for events. The members' history gives the minutes. The page adds the last few
// minutes second by second, from the differences between its polls.

const LIVE_SPAN = 300000; // ms
const CHART = { height: 124, left: 48, top: 12, bottom: 18, spanMin: 30000 }; // pixels, and ms
const POLL_GAP = 3000; // ms between two polls from which the member was not responding
const MINUTE = 60000;
const LABEL_STEPS = [1 / 6, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 5760].map((n) => n * MINUTE);
const LABEL_WIDTH = 64; // pixels

const timeline = {
  now: 0, // by the member's clock
  live: [], // { from, to, p50, p99, gap }
  totals: new Map(), // the last figures by member ID
  from: 0, end: 0, // of the drawn axis
};

function addCounts(a, b) { return b.map((n, i) => n + (a[i] || 0)); }

// newCalls returns the histogram of the calls since the previous figures.
function newCalls(members) {
  let sum = [];
  const totals = new Map();
  for (const m of members.filter(counted)) {
    const before = timeline.totals.get(m.id), now = { up: m.figures.up_s, counts: m.figures.latencies };
    totals.set(m.id, now);
    if (!before) continue;
    const restarted = now.up < before.up || now.counts.some((n, i) => n < before.counts[i]);
    sum = addCounts(sum, now.counts.map((n, i) => restarted ? n : n - before.counts[i]));
  }
  timeline.totals = totals;
  return sum;
}

// quantile is in µs, and 0 without calls. Bucket i ends at 2^i µs, and its calls count as spread evenly.
function quantile(counts, q) {
  let rank = q * counts.reduce((sum, n) => sum + n, 0);
  for (const [i, n] of counts.entries()) {
    if (n > 0 && n >= rank) return 2 ** (i - 1) * (1 + rank / n);
    rank -= n;
  }
  return 0;
}

function updateChart(cluster, now) {
  const counts = newCalls(cluster.members), from = timeline.now;
  const gap = now - from > POLL_GAP && byID("chart").dataset.missed === "true";
  if (from) timeline.live.push(gap ? { from, to: now, p50: 0, p99: 0, gap } : { from, to: now, p50: quantile(counts, 0.5), p99: quantile(counts, 0.99) });
  timeline.live = timeline.live.filter((p) => p.from < p.to && p.to <= now && now - p.from <= LIVE_SPAN); // the clock may be set back
  timeline.now = now;
  mark(byID("chart"), "data-missed", "false");
  drawChart();
}

// chartPoints returns the history's points, and the live ones if they are wide enough to be seen.
function chartPoints() {
  const live = past.range === "1h" ? timeline.live : [], until = live.length ? live[0].from : timeline.now;
  const step = past.history ? 1000 * past.history.step_s : MINUTE;
  const stored = (past.history ? past.history.points : []).map((p) => {
    const from = Math.floor(Date.parse(p.at) / step) * step;
    return { from, to: Math.min(from + step, until), p50: p.p50_us || 0, p99: p.p99_us || 0, minute: Date.parse(p.at) };
  });
  return [...stored.filter((p) => p.from < p.to), ...live];
}

// linePath has a level for each point, and a gap where no call ended or nothing is known.
function linePath(points, key, x, y) {
  return points.map((p, i) => {
    const joined = i > 0 && points[i - 1][key] > 0 && points[i - 1].to === p.from;
    return p[key] === 0 ? "" : (joined ? "V" : "M" + x(p.from) + " ") + y(p[key]) + "H" + x(p.to);
  }).join("");
}

// bands returns the shaded intervals: { from, to, kind, text }.
function bands(points) {
  const { incidents = [], gaps = [] } = past.history || {}, of = (s, kind, text) => ({ from: Date.parse(s.from), to: Date.parse(s.to), kind, text });
  return [...incidents.map((i) => of(i, i.level, i.text)), ...gaps.map((g) => of(g, "gap", "No member has a record of this time.")),
    ...points.filter((p) => p.gap).map((p) => ({ ...p, kind: "gap", text: "This page got no response." })),
    ...(past.chosen ? [{ from: past.chosen, to: past.chosen + MINUTE, kind: "chosen", text: "The chosen minute" }] : [])];
}

// timeLabels returns round local times, as many as fit, with their texts. Midnight has its date.
function timeLabels(from, end, width) {
  const step = LABEL_STEPS.find((ms) => ms * width >= LABEL_WIDTH * (end - from)) || end - from, labels = [];
  for (let local = Math.ceil((from + zoneOffset(from)) / step) * step; local <= end + zoneOffset(end); local += step) {
    const at = local - zoneOffset(local - zoneOffset(from)), date = new Date(at);
    labels.push([at, local % (1440 * MINUTE) ? clockTime(date, step < MINUTE ? "medium" : "short") : dayOf(date)]);
  }
  return labels;
}

function drawChart() {
  const chart = byID("chart"), width = chart.clientWidth, points = chartPoints(), floor = CHART.height - CHART.bottom;
  if (width === 0 || !timeline.now) return; // another view is shown
  const used = points.flatMap((p) => [p.p50, p.p99]).filter((us) => us > 0);
  const low = used.length ? Math.floor(Math.log10(Math.min(...used))) : 3; // the axis has powers of ten
  const high = Math.max(low + 1, Math.ceil(Math.log10(Math.max(1, ...used))));
  const from = points.length ? points[0].from : timeline.now, end = Math.max(timeline.now, from + CHART.spanMin);
  Object.assign(timeline, { from, end });
  const x = (at) => (CHART.left + (width - CHART.left - 6) * (Math.min(Math.max(at, from), end) - from) / (end - from)).toFixed(1);
  const y = (us) => (floor - (floor - CHART.top) * (Math.log10(us) - low) / (high - low)).toFixed(1);
  const parts = bands(points).map((b) => make("rect", { class: "band", "data-kind": b.kind, x: x(b.from), y: CHART.top,
    width: Math.max(2, x(b.to) - x(b.from)).toFixed(1), height: floor - CHART.top }, make("title", {}, b.text)));
  for (let power = low; power <= high; power++) {
    parts.push(make("path", { class: "grid", d: `M${CHART.left} ${y(10 ** power)}H${x(end)}` }),
      make("text", { x: CHART.left - 6, y: y(10 ** power), dy: 4, "text-anchor": "end" }, duration(10 ** power)));
  }
  for (const [at, text] of timeLabels(from, end, width - CHART.left)) {
    parts.push(make("path", { class: "grid", d: `M${x(at)} ${CHART.top}V${floor + 4}` }), make("text",
      { class: "time", x: Math.min(x(at), width - 26), y: CHART.height - 2, "text-anchor": "middle" }, text));
  }
  const events = past.history ? past.history.events.filter((e) => Date.parse(e.at) >= from) : [];
  replaceItems(chart, [...parts,
    ...[...events.filter((e) => e.kind !== "election"), ...events.filter((e) => e.kind === "election")] // which stay on top
      .map((e) => make("path", { class: "mark", "data-kind": e.kind, d: `M${x(Date.parse(e.at))} ${e.kind === "election" ? floor : 8}V8l-4 -7h8l-4 7` }, make("title", {}, eventText(e)))),
    make("path", { class: "p99", d: linePath(points, "p99", x, y) }), make("path", { class: "p50", d: linePath(points, "p50", x, y) })]);
  const latest = past.chosen ? { p50: past.minute?.p50_us, p99: past.minute?.p99_us } : timeline.live.at(-1) || {};
  put(byID("chart-p50"), latest.p50 ? estimate(latest.p50) : "–");
  put(byID("chart-p99"), latest.p99 ? estimate(latest.p99) : "–");
}

// pointedAt returns the time, the point and the minute under a pointer. Of a point's minutes, that is the worst.
function pointedAt({ clientX }) {
  const box = byID("chart").getBoundingClientRect();
  const share = Math.max(0, (clientX - box.left - CHART.left) / (box.width - CHART.left - 6));
  const at = Math.min(timeline.from + share * (timeline.end - timeline.from), timeline.now);
  const point = chartPoints().find((p) => p.from <= at && at < p.to);
  return { at, point, minute: point?.minute || startOfMinute(at) };
}

function readout(event) {
  const { at, point, minute } = pointedAt(event), time = point?.minute || at;
  const band = bands(chartPoints()).find((b) => b.kind !== "chosen" && b.from <= time && time < b.to);
  const figures = point?.p50 ? `p50 ${estimate(point.p50)}, p99 ${estimate(point.p99)}. ` : band ? "" : "No calls.";
  return (point && !point.minute ? dateTime(at) : minuteText(minute)) + " · " + figures + (band?.text || "");
}

byID("chart").addEventListener("pointermove", (event) => put(byID("chart-readout"), readout(event)));
byID("chart").addEventListener("pointerleave", () => put(byID("chart-readout"), ""));
