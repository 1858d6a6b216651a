// The calls' p50 and p99 since the page was opened, with marks for elections and findings. Only the browser keeps
// this history. When it is full, neighbouring points are merged, so it always reaches back to the start.

const POINTS_MAX = 300, MARKS_MAX = 60, MARKS_LISTED = 3;
const CHART = { height: 124, left: 48, top: 12, bottom: 18, spanMin: 30000 }; // pixels, and ms
const RECURRENCE = 10000; // ms; a finding that returns sooner gets no new mark

const timeline = {
  opened: 0, now: 0,
  points: [], // { from, to, counts }: a histogram of the calls that ended in that time
  pointSpan: 0, // ms that a point covers at least
  marks: [], // { at, kind, text, finding }, the oldest first
  totals: new Map(), // the last figures by member ID
  findings: new Map(), // when each was last seen, by kind and member
  term: 0, // of the last known leader
};

function addCounts(a, b) { return b.map((n, i) => n + (a[i] || 0)); }

// newCalls returns the histogram of the calls since the previous figures.
function newCalls(members) {
  let sum = [];
  const totals = new Map();
  for (const m of members) {
    const before = timeline.totals.get(m.id), now = counted(m) ? { up: m.figures.up_s, counts: m.figures.latencies } : before;
    totals.set(m.id, now);
    if (!before) continue;
    const restarted = now.up < before.up || now.counts.some((n, i) => n < before.counts[i]);
    sum = addCounts(sum, now.counts.map((n, i) => restarted ? n : n - before.counts[i]));
  }
  timeline.totals = totals;
  return sum;
}

function mergePoints(a, b) { return b ? { from: a.from, to: b.to, counts: b.counts.length ? addCounts(a.counts, b.counts) : a.counts } : a; }

function addPoint(point) {
  const { points } = timeline, last = points.at(-1);
  if (last && last.to - last.from < timeline.pointSpan) points[points.length - 1] = mergePoints(last, point);
  else points.push(point);
  if (points.length <= POINTS_MAX) return;
  timeline.points = points.flatMap((p, i) => i % 2 ? [] : [mergePoints(p, points[i + 1])]);
  timeline.pointSpan = (point.to - timeline.opened) / timeline.points.length;
}

// addMark drops the oldest finding to make room, and an election only if there is none.
function addMark(at, kind, text, finding) {
  const { marks } = timeline;
  marks.push({ at, kind, text, finding });
  if (marks.length > MARKS_MAX) marks.splice(Math.max(0, marks.slice(0, -1).findIndex((m) => m.kind !== "election")), 1);
}

function findingKey(f) { return f.kind + " " + f.member; }

function markEvents(cluster, now) {
  const leader = cluster.members.find((m) => m.id === cluster.leader);
  if (leader && timeline.term && cluster.term !== timeline.term) addMark(now, "election", "Election: " + (leader.name || leader.id) + " leads in term " + cluster.term + ".");
  if (leader) timeline.term = cluster.term;
  const fresh = cluster.findings.find((f) => !timeline.findings.has(findingKey(f)));
  if (fresh) addMark(now, fresh.level, fresh.text, fresh); // the most serious of those that began together
  for (const f of cluster.findings) timeline.findings.set(findingKey(f), now);
  for (const [name, seen] of timeline.findings) if (now - seen > RECURRENCE) timeline.findings.delete(name);
}

function updateChart(cluster, now) {
  now = Math.max(now, timeline.now); // the clock may be set back
  const counts = newCalls(cluster.members);
  if (timeline.opened) addPoint({ from: timeline.now, to: now, counts });
  else timeline.opened = now;
  timeline.now = now;
  markEvents(cluster, now);
  drawChart();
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

// linePath has a level for each point, and a gap where no call ended.
function linePath(values, x, y) {
  return timeline.points.map((p, i) => values[i] === 0 ? "" :
    (values[i - 1] ? "V" : "M" + x(p.from) + " ") + y(values[i]) + "H" + x(p.to)).join("");
}

function drawChart() {
  const chart = byID("chart"), width = chart.clientWidth, { points, marks, opened, now } = timeline;
  if (width === 0) return; // another view is shown
  const p50 = points.map((p) => quantile(p.counts, 0.5)), p99 = points.map((p) => quantile(p.counts, 0.99));
  const used = [...p50, ...p99].filter((us) => us > 0), floor = CHART.height - CHART.bottom;
  const low = used.length ? Math.floor(Math.log10(Math.min(...used))) : 3; // the axis has powers of ten
  const high = Math.max(low + 1, Math.ceil(Math.log10(Math.max(1, ...used))));
  const end = Math.max(now, opened + CHART.spanMin);
  const x = (at) => (CHART.left + (width - CHART.left - 6) * (at - opened) / (end - opened)).toFixed(1);
  const y = (us) => (floor - (floor - CHART.top) * (Math.log10(us) - low) / (high - low)).toFixed(1);
  const parts = [];
  for (let power = low; power <= high; power++) {
    parts.push(make("path", { class: "grid", d: `M${CHART.left} ${y(10 ** power)}H${x(end)}` }),
      make("text", { x: CHART.left - 6, y: y(10 ** power), dy: 4, "text-anchor": "end" }, duration(10 ** power).replace(".0", "")));
  }
  chart.replaceChildren(...parts,
    make("text", { x: CHART.left, y: CHART.height - 2 }, clockTime(new Date(opened))),
    make("text", { x: x(end), y: CHART.height - 2, "text-anchor": "end" }, clockTime(new Date(end))),
    ...[...marks.filter((m) => m.kind !== "election"), ...marks.filter((m) => m.kind === "election")] // which stay on top
      .map((m) => make("path", { class: "mark", "data-kind": m.kind, d: `M${x(m.at)} ${floor}V8l-4 -7h8l-4 7` }, make("title", {}, markText(m)))),
    make("path", { class: "p99", d: linePath(p99, x, y) }), make("path", { class: "p50", d: linePath(p50, x, y) }));
  put(byID("chart-p50"), p50.at(-1) ? estimate(p50.at(-1)) : "–");
  put(byID("chart-p99"), p99.at(-1) ? estimate(p99.at(-1)) : "–");
  replaceItems(byID("chart-marks"), marks.slice(-MARKS_LISTED).map((m) => make("li", { "data-kind": m.kind, title: m.text }, listedText(m))));
}

// listedText does not repeat a finding that the banner still shows.
function listedText(m) {
  const lasts = m.finding && timeline.findings.get(findingKey(m.finding)) === timeline.now;
  return markText(lasts ? { ...m, text: "Finding “" + m.finding.kind + "”, as shown above." } : m);
}

function markText(m) { return clockTime(new Date(m.at)) + " " + m.text; }
