// Slow requests and watchers.

const SLOW_LISTED = 12;

function slowOf(members) {
  const all = [];
  for (const m of members) for (const r of (m.figures && m.figures.slow) || []) all.push(r);
  all.sort((a, b) => Date.parse(b.at) - Date.parse(a.at));
  return all.slice(0, SLOW_LISTED);
}

// updateSlowCount shows the number of slow calls in the last minute. It is a lower bound while a member is not counted.
function updateSlowCount({ calls, members }) {
  const slow = (calls && calls.record.groups || []).filter((g) => g.outcome === "slow").reduce((sum, g) => sum + g.n, 0);
  byID("slow-count").hidden = slow === 0;
  put(byID("slow-count"), slow.toLocaleString("en-US") + (members.every(counted) ? "" : "+") + " slow");
  put(byID("slow-calls"), calls ? calls.text : "");
}

function slowKey(r) { return [r.at, r.member, r.method, r.took_ns].join(" "); }

// updateSlow leaves the list alone while a request is open, and keeps the one that has the focus.
function updateSlow(members) {
  const list = byID("slow"), all = slowOf(members), held = Boolean(list.querySelector("details[open]"));
  byID("slow-held").hidden = !held;
  if (held) return;
  const keys = all.map(slowKey), shown = new Map([...list.children].map((item) => [item.dataset.key, item]));
  for (const [key, item] of shown) if (!keys.includes(key) && !item.contains(document.activeElement)) item.remove();
  let previous = null;
  for (const r of all) {
    const item = shown.get(slowKey(r)) || drawSlow(r);
    if (!item.isConnected) list.insertBefore(item, previous ? previous.nextSibling : list.firstChild);
    previous = item;
  }
  byID("slow-none").hidden = list.children.length > 0;
  const uptimes = members.filter((m) => m.figures).map((m) => m.name + " " + ago(m.figures.up_s));
  put(byID("slow-none"), "No request has been slower than --trace-slow since the members started (" +
    uptimes.join(", ") + "). For earlier ones, choose a minute in the Overview.");
  byID("slow-legend").hidden = all.length === 0;
  const used = new Set(all.flatMap((r) => r.parts.map((p) => p.name)));
  byID("slow-legend").replaceChildren(...[...used].map((name) => make("span", {}, ...drawPart(name))));
  const stripes = make("i", { "data-guilty": "true" });
  stripes.style.setProperty("--c", "var(--c-other)");
  byID("slow-legend").append(make("span", {}, stripes, "stripes: the main cause"));
}

// drawPart returns a part's colour, name and meaning.
function drawPart(name) {
  const color = make("i", {});
  color.style.setProperty("--c", partColor(name));
  const meaning = PART_MEANINGS[name] ? ": " + PART_MEANINGS[name] : "";
  return [color, partLabel(name), make("span", { class: "quiet" }, meaning)];
}

// guiltyParts are those to blame. What was slow on another member shows here as the longest wait for it.
function guiltyParts(record) {
  const longest = (parts) => [...parts].sort((a, b) => b.took_ns - a.took_ns).slice(0, 1);
  if (record.blame in CPU_VERDICTS || record.blame in PAUSE_VERDICTS || JOB_VERDICTS.includes(record.blame)) return longest(record.parts);
  const elsewhere = record.where && record.where !== record.member || record.blame === "network";
  if (!elsewhere) return record.parts.filter((p) => p.name === record.blame);
  const waits = record.parts.filter((p) => [record.blame, "forward", "quorum", "barrier"].includes(p.name));
  return longest(waits);
}

function drawSlow(r) {
  const us = (ns) => duration(ns / 1000);
  const fall = make("span", { class: "fall", role: "img", "aria-label": r.parts.map((p) => p.name + " " + us(p.took_ns)).join(", ") });
  const guilty = guiltyParts(r);
  for (const p of r.parts) {
    const i = make("i", { title: p.name + " " + us(p.took_ns), "data-guilty": String(guilty.includes(p)) });
    i.style.setProperty("--c", partColor(p.name));
    i.style.flexGrow = p.took_ns;
    fall.append(i);
  }
  const blame = make("span", { class: "blame" }, partLabel(r.blame) + (r.where && r.where !== r.member ? " on " + r.where : ""));
  blame.style.setProperty("--c", r.parts.some((p) => p.name === r.blame) || PARTS.includes(r.blame) ? partColor(r.blame) : "var(--c-other)");
  const summary = make("summary", {}, make("span", { class: "at quiet" }, dateTime(Date.parse(r.at))),
    make("span", {}, r.method.slice(r.method.lastIndexOf("/") + 1), make("span", { class: "quiet" }, " on " + r.member)),
    make("span", { class: "took" }, us(r.took_ns)), blame, fall);
  const rows = r.parts.map((p) => make("tr", {}, make("td", {}, ...drawPart(p.name)),
    ...[us(p.start_ns), us(p.took_ns), Math.round(100 * p.took_ns / r.took_ns) + " %", p.depth || "", p.count || ""]
      .map((cell) => make("td", { class: "num" }, cell))));
  const head = make("tr", {}, ...["part", "start", "duration", "share", "queue depth", "batch size"].map((t, i) => make("th", { scope: "col", class: i ? "num" : "" }, t)));
  const about = [r.code, r.client, r.user, r.index ? "index " + r.index : "", r.revision ? "revision " + r.revision : "", r.bytes ? bytes(r.bytes) : ""].filter(Boolean).join(" · ");
  const trace = r.trace ? [" · trace ", r.trace_url ? newTab(r.trace_url, r.trace) : r.trace] : [];
  const details = make("details", {}, summary, make("p", { class: "quiet" }, about, ...trace), make("table", { class: "parts" }, make("thead", {}, head), make("tbody", {}, ...rows)));
  return make("li", { "data-blame": r.blame, "data-key": slowKey(r) }, details);
}

// drawList returns a table. A row has cells, of which the first texts are not numbers, and may have a bar of some share.
function drawList(heads, rows) {
  const hasBars = rows[0].share !== undefined;
  const body = rows.map((r) => {
    const cells = r.cells.map((c, n) => make("td", { class: n < r.texts ? "" : "num" }, c)), bar = make("i", {});
    bar.style.width = 100 * r.share + "%";
    if (hasBars) cells.push(make("td", {}, make("div", { class: "bar", "aria-hidden": "true" }, bar)));
    return make("tr", { "data-level": r.level || "" }, ...cells);
  });
  const head = make("tr", {}, ...heads.map((h, n) => make("th", { scope: "col", class: n < rows[0].texts ? "" : "num" }, h)));
  if (hasBars) head.append(make("td", {}));
  return make("table", { class: "list" }, make("thead", {}, head), make("tbody", {}, ...body));
}

function listOf(target, heads, rows, none) {
  replaceItems(target, [rows.length ? drawList(heads, rows) : make("p", { class: "quiet" }, none)]);
}

const CLASSES = { live: "up to date", future: "waiting for a future revision", scanning: "reading history", blocked: "blocked by the client", compacted: "compacted" };

function updateWatch(members) {
  const rows = [];
  for (const m of members) {
    if (!m.figures) continue;
    const total = m.figures.watch.classes.reduce((sum, c) => sum + c.watchers, 0);
    for (const c of m.figures.watch.classes) {
      if (c.watchers > 0) rows.push({ cells: [m.name, CLASSES[c.class] || c.class, count(c.watchers), c.lag_revisions ? count(c.lag_revisions) : "–"], texts: 2, share: c.watchers / total });
    }
  }
  listOf(byID("watch"), ["member", "state", "watchers", "revisions behind"], rows, "No watchers.");
}

function updateTraces(members) {
  const lines = members.filter((m) => m.figures && m.figures.features && m.figures.features.traces)
    .map((m) => m.name + " " + m.figures.features.traces);
  byID("traces-panel").hidden = lines.length === 0;
  put(byID("traces"), lines.join("\n"));
}
