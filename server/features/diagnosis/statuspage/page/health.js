// Redundancy, and each member's version, role, state, last clean scrub and last backup.

const STATE_LEVELS = { healthy: "ok", behind: "warn", unknown: "none", fenced: "bad", repairing: "warn", unreachable: "bad" };

function plural(n, noun) { return n + " " + noun + (n === 1 ? "" : "s"); }

function ago(seconds) { return span(seconds) + " ago"; }

// jobCell returns the text and the level for a member's scrubs or backups.
function jobCell(job) {
  if (!job) return ["unknown", "none"];
  if (job.age_s === undefined) return [job.interval_s ? "none yet" : "off", "none"];
  return [ago(job.age_s), ""];
}

function backupCell(job) {
  if (job && job.error) return [job.age_s === undefined ? "failing" : ago(job.age_s) + ", failing", "warn"];
  const overdue = job && job.interval_s > 0 && job.age_s > 2 * job.interval_s + 900;
  return overdue ? [ago(job.age_s) + ", overdue", "warn"] : jobCell(job);
}

function stateCell(m, cluster) {
  const h = m.health, up = ["healthy", "behind"].includes(h.state);
  if (["healthy", "unknown"].includes(h.state) && ["late", "silent"].includes(m.reach)) return ["not responding", "warn"]; // its last status is still valid
  if (up && h.mismatch) return ["sees a mismatch", "warn"];
  const alarms = (m.figures && m.figures.alarms || []).filter((a) => a !== "UNKNOWN");
  if (up && alarms.length) return ["rejects writes", "bad"];
  if (up && m.figures && m.figures.stalled) return ["stalled", "bad"];
  if (up && !cluster.leader) return ["no leader", "bad"];
  const refusing = m.figures && m.figures.features && m.figures.features.refusing;
  if (up && refusing) return [refusing, "bad"];
  return [h.defragmenting ? "defragmenting" : h.state, STATE_LEVELS[h.state]];
}

function uptimeCell(m) { return m.figures ? [span(m.figures.up_s), ""] : ["unknown", "none"]; }

function tolerance(h) {
  const n = h.failures_tolerated;
  if (n < 0) return "The live voters are not a quorum";
  if (n === 0) return "The cluster tolerates no failure";
  return "The cluster tolerates " + (h.unknown ? "up to " : "") + plural(n, "more failure");
}

function updateHealth(cluster) {
  const h = cluster.health;
  byID("health").hidden = !h;
  if (!h) return;
  put(byID("health-title"), tolerance(h));
  put(byID("health-voters"), h.live + " of " + plural(h.voters, "voter") + " live" + (h.unknown ? ", " + h.unknown + " in an unknown state" : ""));
  const members = cluster.members.filter((m) => m.health), body = byID("health-members").tBodies[0];
  while (body.rows.length > members.length) body.lastChild.remove();
  members.forEach((m, i) => {
    if (!body.rows[i]) body.append(make("tr", {}, make("th", { scope: "row" }), ...[1, 2, 3, 4, 5, 6].map(() => make("td", {}))));
    mark(body.rows[i], "data-name", m.name);
    const cells = [[m.name || m.id, ""], [m.version || "unknown", m.version ? "" : "none"],
      m.id === cluster.leader ? ["leader", "leader"] : [m.health.role, ""], stateCell(m, cluster), uptimeCell(m),
      jobCell(m.health.scrub), backupCell(m.health.backup)];
    cells.forEach(([text, level], n) => { put(body.rows[i].cells[n], text); mark(body.rows[i].cells[n], "data-level", level); });
  });
}
