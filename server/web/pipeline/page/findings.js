// What stands out. A level is "ok", "warn" or "bad".

const SLOW = 131072; // µs, a bound of the meters' buckets: what is worse took longer than that
const STUCK = 250000; // µs that a stage may be at one batch
const FULL = 4; // a mailbox of no more places is full all the time

function worse(a, b) { return ["ok", "warn", "bad"].indexOf(a) >= ["ok", "warn", "bad"].indexOf(b) ? a : b; }

function filled(box) {
  const places = box.depth / Math.max(box.capacity, 1);
  return Math.min(1, box.bytes_max ? Math.max(places, box.bytes / box.bytes_max) : places);
}

// idleWatch says that a mailbox holds events that nobody watches. Members of the first release count them as waiting.
function idleWatch(figures, box) { return box.name === "watch" && figures.watch.streams === 0; }

function boxLevel(box) {
  if (box.oldest_us > 2 * STUCK) return "bad";
  if (box.capacity > FULL && filled(box) >= 0.95) return "bad";
  if (box.wait.worst_us > SLOW || box.oldest_us > STUCK || box.rejected > 0 && (box.name === "propose" || box.name === "propose-system")) return "warn";
  return box.capacity > FULL && filled(box) >= 0.5 ? "warn" : "ok";
}

function inHand(figures, stage) {
  return Math.max(0, ...figures.mailboxes.filter((b) => b.stage === stage).map((b) => b.in_hand_us));
}

function stageLevel(figures, stage) {
  const held = inHand(figures, stage.name);
  if (held > 2 * STUCK) return "bad";
  const slow = stage.name !== "backend" && [stage.service, stage.fsync, stage.write].some((s) => s && s.worst_us > SLOW);
  return slow || held > STUCK ? "warn" : "ok";
}

// findings are sentences, the most telling first: a member that is gone, then what is stuck, then what is slow.
function findings(cluster) {
  const found = [];
  const say = (level, weight, text) => found.push({ level, weight, text });
  if (!cluster.leader) say("bad", 1e9, "There is no leader: writes cannot commit.");
  healthFindings(cluster, say);
  for (const m of cluster.members) {
    if (m.health && m.health.state === "repairing") continue; // it has no statistics meanwhile
    if (m.reach === "silent") say("bad", 9e8, m.name + " is unreachable: " + m.why + ".");
    if (m.reach === "late") say(m.age_ms > 1500 ? "bad" : "warn", 8e8, m.name + " has not responded for " + duration(m.age_ms * 1000) + ".");
    if (m.figures && m.reach === "live") ofMember(m, cluster, say);
  }
  found.sort((a, b) => (b.level === "bad") - (a.level === "bad") || b.weight - a.weight);
  return found;
}

function ofMember(m, cluster, say) {
  const f = m.figures;
  if (f.stalled) say("bad", 7e8, m.name + ": " + f.stalled + ".");
  for (const alarm of f.alarms || []) say("bad", 6e8, "Alarm " + alarm + " is raised.");
  for (const s of f.stages) {
    const held = inHand(f, s.name);
    if (held > STUCK) say(held > 2 * STUCK ? "bad" : "warn", held, s.name + " on " + m.name + " has been working on one batch for " + duration(held) + ".");
    else if (s.name === "backend") continue; // nobody waits for it
    else if (s.fsync && s.fsync.worst_us > SLOW) say("warn", s.fsync.worst_us, "An fsync of " + s.name + " on " + m.name + " takes up to " + duration(s.fsync.worst_us) + ".");
    else if (s.service.worst_us > SLOW) say("warn", s.service.worst_us, s.name + " on " + m.name + " takes up to " + duration(s.service.worst_us) + " for a batch.");
  }
  if (m.id === cluster.leader && f.quorum.worst_us > SLOW) say("warn", f.quorum.worst_us, m.name + " waits up to " + duration(f.quorum.worst_us) + " for a quorum.");
  for (const b of f.mailboxes) {
    if (b.capacity > FULL && filled(b) >= 0.95) say("bad", 5e6, "Mailbox " + b.name + " on " + m.name + " is full.");
    else if (b.oldest_us > STUCK) say(b.oldest_us > 2 * STUCK ? "bad" : "warn", b.oldest_us / 2, "A message in mailbox " + b.name + " on " + m.name + " has waited for " + duration(b.oldest_us) + ".");
  }
}

// calm is the sentence when nothing stands out.
function calm(cluster) {
  let reads = 0, writes = 0, wait = 0, busiest = { busy: 0 };
  for (const m of cluster.members) {
    if (!m.figures) continue;
    reads += m.figures.reads;
    writes = Math.max(writes, m.figures.writes);
    for (const b of m.figures.mailboxes) if (!idleWatch(m.figures, b)) wait = Math.max(wait, b.wait.p99_us);
    for (const s of m.figures.stages) if (s.busy > busiest.busy) busiest = { busy: s.busy, text: " The busiest stage is " + s.name + " on " + m.name + ", at " + Math.round(100 * s.busy) + " %." };
  }
  if (reads + writes < 1) return "The cluster is idle.";
  return "No stalls: " + count(writes) + " writes and " + count(reads) + " reads per second. The p99 wait is at most " + duration(wait) + " in every mailbox." + (busiest.busy >= 0.3 ? busiest.text : "");
}
