// The prefix quotas of this member. Their prefixes come with the usage report, which only client URLs serve.

const quotaPrefixes = new Map(); // by rule

function updateQuotas(cluster) {
  const quotasOf = (m) => m && m.figures && m.figures.features && m.figures.features.quotas || [];
  const quotas = quotasOf(cluster.members.find((m) => m.id === cluster.self));
  byID("quotas-panel").hidden = quotas.length === 0;
  const of = (used, limit, format) => format(used) + (limit ? " of " + format(limit) : "");
  const rows = quotas.map((q) => {
    const share = Math.max(q.keys_max ? q.keys / q.keys_max : 0, q.bytes_max ? q.bytes / q.bytes_max : 0);
    return {
      cells: [String(q.rule), quotaPrefixes.get(q.rule) || "–", q.warn_only ? "warns" : "rejects",
        of(q.keys, q.keys_max, count), of(q.bytes, q.bytes_max, bytes), Math.floor(100 * share) + " %"],
      texts: 3, share: Math.min(1, share), level: fillLevel(share),
    };
  });
  listOf(byID("quotas"), ["rule", "prefix", "when full", "keys", "size", "used"], rows, "");
}
