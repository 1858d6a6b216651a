// Each member's database against its quota.

const COMPACTION = { automatic: "automatic", recent: "within the last hour", stopped: "not for over an hour", never: "never" };

function updateCapacity(members) {
  const rows = members.filter((m) => m.figures).map((m) => {
    const store = m.figures.store, capacity = m.figures.capacity || {};
    const share = store.quota_bytes ? store.size_bytes / store.quota_bytes : 0;
    return {
      cells: [m.name || m.id, COMPACTION[capacity.compaction] || "unknown", bytes(store.size_bytes), bytes(store.in_use_bytes),
        store.quota_bytes ? bytes(store.quota_bytes) : "none", capacity.full_in_s ? span(capacity.full_in_s) : "–",
        store.quota_bytes ? Math.floor(100 * share) + " %" : "–"],
      texts: 2, share: Math.min(1, share), level: fillLevel(share),
    };
  });
  listOf(byID("capacity"), ["member", "compaction", "size", "in use", "quota", "full in", "of quota"], rows, "No member reports its database.");
}
