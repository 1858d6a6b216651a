// Slow requests, watchers, clients.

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

function updateSlow(members) {
  const list = byID("slow"), all = slowOf(members);
  const shape = JSON.stringify(all.map((r) => [r.at, r.method, r.member, r.took_ns]));
  if (list.dataset.shape === shape) return;
  list.dataset.shape = shape;
  const open = new Set([...list.querySelectorAll("details[open]")].map((d) => d.dataset.key));
  if (all.length === 0) {
    list.replaceChildren(make("li", { class: "none" }, "No request has been slower than --trace-slow."));
    byID("slow-legend").replaceChildren();
    return;
  }
  list.replaceChildren(...all.map((r) => drawSlow(r, open)));
  const used = new Set(all.flatMap((r) => r.parts.map((p) => p.name)));
  byID("slow-legend").replaceChildren(...[...used].map((name) => { const i = make("i", {}); i.style.setProperty("--c", partColor(name)); return make("span", {}, i, partLabel(name)); }));
  const stripes = make("i", { "data-guilty": "true" });
  stripes.style.setProperty("--c", "var(--c-other)");
  byID("slow-legend").append(make("span", {}, stripes, "stripes: the main cause"));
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

function drawSlow(r, open) {
  const key = r.at + r.member + r.method, us = (ns) => duration(ns / 1000);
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
  const summary = make("summary", {}, make("span", { class: "at quiet" }, new Date(r.at).toLocaleTimeString([], { hour12: false })),
    make("span", {}, r.method.slice(r.method.lastIndexOf("/") + 1), make("span", { class: "quiet" }, " on " + r.member)),
    make("span", { class: "took" }, us(r.took_ns)), blame, fall);
  const rows = r.parts.map((p) => {
    const i = make("i", {});
    i.style.setProperty("--c", partColor(p.name));
    return make("tr", {}, make("td", {}, i, partLabel(p.name)), make("td", { class: "num" }, us(p.start_ns)), make("td", { class: "num" }, us(p.took_ns)),
      make("td", { class: "num" }, Math.round(100 * p.took_ns / r.took_ns) + " %"), make("td", { class: "num" }, p.depth ? String(p.depth) : ""), make("td", { class: "num" }, p.count ? String(p.count) : ""));
  });
  const head = make("tr", {}, ...["part", "start", "duration", "share", "queue depth", "batch size"].map((t, i) => make("th", { scope: "col", class: i ? "num" : "" }, t)));
  const about = [r.code, r.client, r.user, r.index ? "index " + r.index : "", r.revision ? "revision " + r.revision : "", r.bytes ? bytes(r.bytes) : "", r.trace ? "trace " + r.trace : ""].filter(Boolean).join(" · ");
  const details = make("details", { "data-key": key }, summary, make("p", { class: "quiet" }, about), make("table", { class: "parts" }, make("thead", {}, head), make("tbody", {}, ...rows)));
  details.open = open.has(key);
  return make("li", { "data-blame": r.blame }, details);
}

function listOf(target, heads, rows, none) {
  const shape = JSON.stringify(rows.map((r) => r.cells));
  if (target.dataset.shape === shape) return;
  target.dataset.shape = shape;
  if (rows.length === 0) { target.replaceChildren(make("p", { class: "quiet" }, none)); return; }
  const body = rows.map((r) => {
    const i = make("i", {});
    i.style.width = 100 * r.share + "%";
    return make("tr", { "data-level": r.level || "" }, ...r.cells.map((c, n) => make("td", { class: n < r.texts ? "" : "num" }, c)), make("td", {}, make("div", { class: "bar", "aria-hidden": "true" }, i)));
  });
  const head = make("tr", {}, ...heads.map((h, n) => make("th", { scope: "col", class: n < rows[0].texts ? "" : "num" }, h)), make("td", {}));
  target.replaceChildren(make("table", { class: "list" }, make("thead", {}, head), make("tbody", {}, ...body)));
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

function updateClients(members) {
  const all = new Map();
  for (const m of members) {
    for (const c of (m.figures && m.figures.clients) || []) {
      const key = c.host + "\n" + (c.user || ""), sum = all.get(key) || { host: c.host, user: c.user || "", requests: 0, received: 0, sent: 0 };
      sum.requests += c.requests; sum.received += c.received_bytes; sum.sent += c.sent_bytes;
      all.set(key, sum);
    }
  }
  const list = [...all.values()].sort((a, b) => b.requests - a.requests).slice(0, 10), most = Math.max(1, ...list.map((c) => c.requests));
  const named = list.some((c) => c.user);
  listOf(byID("clients"), ["host", ...(named ? ["user"] : []), "requests", "received", "sent"], list.map((c) => ({
    cells: [c.host, ...(named ? [c.user] : []), count(c.requests), bytes(c.received), bytes(c.sent)], texts: named ? 2 : 1, share: c.requests / most,
  })), "No requests in the last minute.");
}

function updateTraces(members) {
  const lines = members.filter((m) => m.figures && m.figures.features && m.figures.features.traces)
    .map((m) => m.name + " " + m.figures.features.traces);
  byID("traces-panel").hidden = lines.length === 0;
  put(byID("traces"), lines.join("\n"));
}
