// Memory by owner. Owners that hold nothing are left out.

function updateMemory(members) {
  const rows = [];
  for (const m of members) {
    const memory = m.figures && m.figures.memory;
    if (!memory) continue;
    const limit = memory.limit_bytes ? bytes(memory.limit_bytes) + " (" + memory.source + ")" : "none";
    memory.owners.filter((o) => o.used_bytes > 0).forEach((o, n) => rows.push({
      cells: [n ? "" : m.name, n ? "" : limit, o.owner, bytes(o.used_bytes), o.budget_bytes ? bytes(o.budget_bytes) : "–"],
      texts: 3, share: o.budget_bytes ? Math.min(1, o.used_bytes / o.budget_bytes) : 0,
    }));
  }
  listOf(byID("memory"), ["member", "limit", "owner", "used", "budget"], rows, "No member reports its memory.");
}
