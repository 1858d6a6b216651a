// The colours of mailboxes and stages. A level is "ok", "warn" or "bad". The server defines SLOW and STUCK (both in µs),
// FULL, FULL_SHARE and QUOTA_WARN, the thresholds of its findings.

function worse(a, b) { return ["ok", "warn", "bad"].indexOf(a) >= ["ok", "warn", "bad"].indexOf(b) ? a : b; }

function filled(box) {
  const places = box.depth / Math.max(box.capacity, 1);
  return Math.min(1, box.bytes_max ? Math.max(places, box.bytes / box.bytes_max) : places);
}

// fillLevel is the level for the used part of a quota.
function fillLevel(share) { return share >= 1 ? "bad" : share >= QUOTA_WARN ? "warn" : "ok"; }

function boxLevel(box) {
  if (box.oldest_us > 2 * STUCK) return "bad";
  if (box.capacity > FULL && filled(box) >= FULL_SHARE) return "bad";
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
