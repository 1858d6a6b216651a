// The findings, which the server computes.

const SLOW_SHOWN = 4; // findings about delays beyond this number are left out

function drawFinding(f) {
  const item = make("li", { "data-level": f.level, "data-kind": f.kind }, f.text);
  if (f.runbook) item.append(" ", make("a", { href: "pipeline/runbooks#" + f.runbook.split("#")[1] }, "Runbook"));
  if (f.commands) item.append(make("pre", { tabindex: "0" }, f.commands.join("\n")));
  return item;
}

function updateFindings(cluster) {
  const found = cluster.findings.filter((f, i) => f.kind !== "slow" || i < SLOW_SHOWN), level = found.length ? found[0].level : "ok";
  const selection = getSelection(), copying = !selection.isCollapsed && byID("findings").contains(selection.anchorNode);
  const notices = (cluster.notices || []).map(drawFinding);
  if ((found.length || notices.length) && copying && byID("verdict").dataset.level === level && byID("main").dataset.figures === "live") return;
  showVerdict(level, { ok: "OK", warn: "Warning", bad: "Problem" }[level],
    [...found.length ? found.map(drawFinding) : [make("li", {}, cluster.summary)], ...notices]);
}

function clockTime(date) { return date.toLocaleTimeString([], { hour12: false }); }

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

// showVerdict sets the banner and the tab's title. It leaves unchanged items in place.
function showVerdict(level, title, items) {
  const list = byID("findings");
  mark(byID("verdict"), "data-level", level);
  document.title = title + " · Sluice";
  while (list.children.length > items.length) list.lastChild.remove();
  items.forEach((item, i) => {
    if (!list.children[i]) list.append(item);
    else if (!list.children[i].isEqualNode(item)) list.children[i].replaceWith(item);
  });
}
