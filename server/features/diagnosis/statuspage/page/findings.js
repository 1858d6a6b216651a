// The findings, which the server computes.

function drawFinding(f) {
  const item = make("li", { "data-level": f.level, "data-kind": f.kind }), end = f.text.indexOf(". ") + 1 || f.text.length;
  item.append(f.text.slice(0, end), make("span", { class: "detail" }, f.text.slice(end))); // only one sentence stands out
  if (f.runbook) item.append(" ", newTab("pipeline/runbooks#" + f.runbook.split("#")[1], "Runbook"));
  if (f.commands) item.append(make("pre", { tabindex: "0" }, f.commands.join("\n")));
  return item;
}

// updateFindings fills the banner. One cause delays many stages, so further findings about delays are folded away.
function updateFindings(cluster) {
  const found = cluster.findings, level = found.length ? found[0].level : "ok", notices = cluster.notices || [];
  byID("notices-panel").hidden = notices.length === 0;
  replaceItems(byID("notices"), notices.map(drawFinding));
  const selection = getSelection(), copying = !selection.isCollapsed && byID("verdict").contains(selection.anchorNode);
  if (found.length && copying && byID("verdict").dataset.level === level && byID("main").dataset.figures === "live") return;
  const folded = found.slice(1).filter((f) => f.kind === "slow"), shown = found.filter((f) => !folded.includes(f));
  const headline = make("li", { "data-bottleneck": cluster.advice.concern || cluster.advice.bottleneck }, cluster.headline);
  showVerdict(level, { ok: "OK", warn: "Warning", bad: "Problem" }[level], found.length ? shown.map(drawFinding) : [headline], folded.map(drawFinding));
}

// showSilence replaces the findings while this page's member does not respond. last is its latest response, if any.
function showSilence(last, reason) {
  if (!last) { showVerdict("bad", "No response", [make("li", { "data-kind": "silent" }, "This member does not respond: " + reason + ".")]); return; }
  const { members, self } = last.cluster, own = members.find((m) => m.id === self);
  const items = [make("li", { "data-kind": "silent" }, (own.name || own.id) + " has not responded since " + clockTime(last.at) + ": " + reason +
    ". The cluster's state is unknown, and the figures below are old.")];
  const links = members.filter((m) => m !== own && m.reach !== "foreign" && /^https?:\/\//.test(m.client_url))
    .flatMap((m) => [" ", make("a", { href: m.client_url + "/pipeline" }, m.name || m.id)]);
  if (links.length) items.push(make("li", {}, "Try the page of another member:", ...links));
  showVerdict("bad", "No response", items);
}

// showVerdict sets the banner and the tab's title.
function showVerdict(level, title, items, delays = []) {
  mark(byID("verdict"), "data-level", level);
  document.title = title + " · Sluice";
  replaceItems(byID("findings"), items);
  replaceItems(byID("delays-list"), delays);
  put(byID("delays-count"), plural(delays.length, "more delay"));
  byID("delays").hidden = delays.length === 0;
}
