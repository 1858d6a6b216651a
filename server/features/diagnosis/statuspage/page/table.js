// The stages and mailboxes, members side by side.

const table = { shape: "", heads: {}, cells: {} };
// Mailboxes that hold one signal or one credit.
const quietBoxes = new Set(["propose-events", "propose-reads", "propose-out", "replicate-ticks"]);

// shownBoxes are the mailboxes of a stage on any member; idle ones only when asked for. The queues towards other
// members are shown as what they are, whoever they lead to.
function shownBoxes(members, stage, idle) {
  const names = new Map();
  for (const m of members) {
    if (!m.figures) continue;
    for (const b of m.figures.mailboxes) {
      if (b.stage !== stage) continue;
      const busy = b.rate > 0 || b.depth > 0 || b.in_hand_us > 0 || b.name === stage;
      const key = boxKey(b.name);
      names.set(key, names.get(key) || busy && !quietBoxes.has(b.name));
    }
  }
  return [...names].filter(([, busy]) => busy || idle).map(([name]) => name).sort();
}

function boxKey(name) { return name.replace(/^peer-[0-9a-f]+-/, "peers: "); }

// boxOf is a member's mailbox, or what its queues of one kind towards others are together: the fullest tells the
// depth, the slowest the wait.
function boxOf(figures, key) {
  const all = figures.mailboxes.filter((b) => boxKey(b.name) === key);
  if (all.length < 2) return all[0];
  const first = all.reduce((a, b) => filled(b) > filled(a) || filled(b) === filled(a) && b.wait.p99_us > a.wait.p99_us ? b : a);
  return { ...first, rate: all.reduce((sum, b) => sum + b.rate, 0), rejected: all.reduce((sum, b) => sum + b.rejected, 0) };
}

// sizedBy lists the settings that size a mailbox. If the members differ, it has each variant with its members.
function sizedBy(members, key) {
  const variants = new Map();
  for (const m of members) {
    const box = m.figures && boxOf(m.figures, key);
    if (box && box.setting) variants.set(box.setting, [...(variants.get(box.setting) || []), m.name]);
  }
  return [...variants].map(([setting, names]) => variants.size > 1 ? setting + " (" + names.join(", ") + ")" : setting).join("; ");
}

function cellOf(kind) {
  const c = { root: make("div", { class: "cell" }), bar: make("i", {}), high: make("u", {}), depth: make("span", { class: "depth" }),
    rate: make("span", { class: "rate" }), rest: make("span", { class: "rest" }), alert: make("span", { class: "alert" }) };
  const bar = make("div", { class: kind === "stage" ? "bar busy" : "bar", "aria-hidden": "true" }, c.bar);
  if (kind === "box") bar.append(c.high);
  c.root.append(bar);
  if (kind === "box") c.root.append(c.depth, c.rate);
  c.root.append(c.rest, c.alert);
  return c;
}

function drawTable(members, rows) {
  const head = make("tr", {}, make("th", { scope: "col" }, make("span", { class: "unseen" }, "Stage or mailbox")));
  table.heads = {};
  for (const m of members) {
    const h = { who: make("div", { class: "who" }), facts: make("div", { class: "facts" }) };
    table.heads[m.id] = h;
    head.append(make("th", { scope: "col", "data-member": m.name }, h.who, h.facts));
  }
  const body = [];
  table.cells = {};
  for (const row of rows) {
    const th = make("th", { scope: "row" }, row.kind === "stage" ? make("b", {}, row.name) : row.name);
    if (row.about) th.append(make("small", {}, row.about));
    const tr = make("tr", { class: row.kind, "data-row": row.name }, th);
    for (const m of members) {
      const c = cellOf(row.kind), td = make("td", { "data-name": m.name }, c.root);
      table.cells[row.kind + row.name + m.id] = { ...c, td };
      tr.append(td);
    }
    body.push(tr);
  }
  byID("stages").tHead.replaceChildren(head);
  byID("stages").tBodies[0].replaceChildren(...body);
}

function updateTable(cluster, idle) {
  const members = cluster.members, rows = [];
  for (const [name, about] of members.some(archiveOf) ? [...STAGES, ARCHIVE] : STAGES) {
    for (const box of shownBoxes(members, name, idle)) rows.push({ kind: "box", name: box, stage: name, about: sizedBy(members, box) });
    rows.push({ kind: "stage", name, about });
  }
  const shape = JSON.stringify([members.map((m) => m.id + m.name), rows]);
  if (table.shape !== shape) {
    table.shape = shape;
    drawTable(members, rows);
  }
  for (const m of members) {
    updateHead(table.heads[m.id], m, cluster);
    for (const row of rows) {
      const c = table.cells[row.kind + row.name + m.id];
      mark(c.td, "data-reach", m.reach);
      if (!m.figures) { blank(c); continue; }
      if (row.kind === "stage" && row.name === "archive") updateArchive(c, archiveOf(m));
      else if (row.kind === "stage") updateStage(c, m.figures, stageOf(m.figures, row.name));
      else updateBox(c, boxOf(m.figures, row.name));
    }
  }
}

const ARCHIVE = ["archive", "uploads the log"];

function archiveOf(m) { return m.health && m.health.archive; }

function updateArchive(c, archive) {
  const error = archive && (archive.error || archive.problem) || "";
  facts(c.rest, archive ? [[archive.uploading ? "uploading" : "standing by", ""], ["behind", span(archive.lag_s)]] : [["off", ""]]);
  put(c.alert, error);
  mark(c.root, "data-level", error ? "warn" : "ok");
  c.bar.style.width = "0";
}

function blank(c) {
  for (const e of [c.depth, c.rate, c.alert]) put(e, "");
  facts(c.rest, []);
  c.bar.style.width = "0";
  mark(c.root, "data-level", "ok");
}

// facts are words with their figures.
function facts(e, list) {
  const shape = JSON.stringify(list);
  if (e.dataset.shape === shape) return;
  e.dataset.shape = shape;
  e.replaceChildren(...list.flatMap(([word, figure]) => [make("span", {}, word + " ", make("b", {}, figure)), " "]));
}

function updateBox(c, box) {
  if (!box) { blank(c); return; }
  const level = boxLevel(box);
  mark(c.root, "data-level", level);
  c.bar.style.width = 100 * filled(box) + "%";
  c.high.style.left = "calc(" + 100 * Math.min(1, box.high_water / Math.max(box.capacity, 1)) + "% - 2px)";
  put(c.depth, count(box.depth) + "/" + count(box.capacity));
  mark(c.root, "title", "high water " + box.high_water + ", " + bytes(box.bytes) + " queued, " + count(box.batch) + " per batch");
  put(c.rate, box.rate > 0 ? count(box.rate) + "/s" : "–");
  facts(c.rest, box.wait.n === 0 ? [] : [["wait", pair(box.wait)], ...(box.rejected > 0 ? [["rejected", count(box.rejected) + "/s"]] : [])]);
  put(c.alert, box.oldest_us > STUCK ? "oldest message: " + duration(box.oldest_us) : "");
}

// stageOf is a stage's figures. The network has no batches of its own to tell of, only what is sent.
function stageOf(figures, name) {
  if (name === "clients") return { name };
  if (name !== "peer") return figures.stages.find((s) => s.name === name);
  return { name, rate: figures.mailboxes.filter((b) => b.stage === "peer").reduce((sum, b) => sum + b.rate, 0) };
}

function updateStage(c, figures, stage) {
  if (!stage) { blank(c); return; }
  if (stage.name === "clients") { updateRequests(c, figures); return; }
  if (stage.name === "peer") { facts(c.rest, [["sends", count(stage.rate) + "/s"]]); return; }
  const level = stageLevel(figures, stage), held = inHand(figures, stage.name);
  mark(c.root, "data-level", level);
  c.bar.style.width = 100 * stage.busy + "%";
  const list = stage.service.n === 0 ? [["idle", ""]] : [["time per batch", pair(stage.service)],
    ["batch size", count(stage.batch)], ["busy", Math.round(100 * stage.busy) + " %"]];
  if (stage.fsync && stage.fsync.n > 0) list.push(["fsync", pair(stage.fsync)]);
  if (stage.fsync_mean_us) list.push(["mean fsync", duration(stage.fsync_mean_us)]);
  if (stage.name === "replicate" && figures.quorum.n > 0) list.push(["wait for followers after own sync", pair(figures.quorum)]);
  if (stage.name === "propose") list.push(...inTurn(figures, "client"));
  facts(c.rest, list);
  const worst = Math.max(stage.service.worst_us, stage.fsync ? stage.fsync.worst_us : 0);
  put(c.alert, held > STUCK ? "on one batch for " + duration(held) : level !== "ok" && worst > SLOW ? "over " + duration(worst / 2) + " for one batch" : "");
}

// inTurn tells what waits for its client's turn.
function inTurn(figures, name) {
  const t = (figures.turns || []).find((t) => t.name === name);
  return t && t.waiting > 0 ? [["queued", count(t.waiting) + " from " + count(t.clients) + (t.clients === 1 ? " client" : " clients")]] : [];
}

// updateRequests tells how long the calls of the most called methods took.
function updateRequests(c, figures) {
  const list = figures.requests.slice(0, 3)
    .map((r) => [r.method, count(r.rate) + "/s, p50 " + estimate(r.took.p50_us) + ", p99 " + estimate(r.took.p99_us)]).concat(inTurn(figures, "read-budget"));
  facts(c.rest, list.length ? list : [["idle", ""]]);
}

function updateHead(h, m, cluster) {
  const f = m.figures, tags = [];
  if (m.id === cluster.leader) tags.push(["leader", "leader"]);
  else if (m.learner) tags.push(["learner", "learner"]);
  else if (f) tags.push([f.raft.state, f.raft.state]);
  if (m.reach === "late") tags.push(["late", "no response for " + duration(m.age_ms * 1000)]);
  if (m.reach === "silent") tags.push(["silent", m.why]);
  if (m.reach === "foreign") tags.push(["foreign", m.why]);
  if (m.id === cluster.self) tags.push(["self", "this member"]);
  const shape = m.name + JSON.stringify(tags);
  if (h.who.dataset.shape !== shape) {
    h.who.dataset.shape = shape;
    h.who.replaceChildren(make("b", {}, m.name || m.id), ...tags.map(([kind, text]) => make("span", { class: "tag", "data-kind": kind }, text)));
  }
  if (!f) { facts(h.facts, []); return; }
  const gap = Math.max(0, f.raft.commit - f.raft.applied), progress = leaderView(cluster, m.id);
  facts(h.facts, [["writes", count(f.writes) + "/s"], ["reads", count(f.reads) + "/s"], ["term", String(f.raft.term)], ["commit", String(f.raft.commit)],
    ["unapplied", count(gap)], ...(progress ? [["log lag", count(progress.lag)]] : []), ["db", bytes(f.store.size_bytes)]]);
}

function leaderView(cluster, id) {
  const leader = cluster.members.find((m) => m.id === cluster.leader);
  return leader && leader.figures && (leader.figures.raft.progress || []).find((p) => p.id === id);
}
