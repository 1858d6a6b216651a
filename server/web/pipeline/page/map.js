// The flow as a picture: a node for each stage, with a tank for each member.

const NODE = { w: 150, h: 66 };
const PLACES = {
  propose: [120, 80], replicate: [330, 80], peer: [330, 190], persist: [560, 20], apply: [560, 136],
  watch: [800, 6], expire: [800, 98], backend: [800, 190],
};
const PIPES = [
  ["clients", "propose"], ["propose", "replicate"], ["replicate", "peer"], ["replicate", "persist"],
  ["replicate", "apply"], ["apply", "watch"], ["apply", "expire"], ["apply", "backend"],
];

const drawn = { nodes: {}, flows: {}, members: "" };

function pipePath(from, to) {
  const [x1, y1] = from === "clients" ? [88, 113] : [PLACES[from][0] + NODE.w, PLACES[from][1] + NODE.h / 2];
  const [x2, y2] = [PLACES[to][0], PLACES[to][1] + NODE.h / 2];
  if (to === "peer") return "M" + (x2 + NODE.w / 2) + " " + (PLACES[from][1] + NODE.h) + " V" + PLACES[to][1];
  const mid = (x1 + x2) / 2;
  return "M" + x1 + " " + y1 + " C" + mid + " " + y1 + " " + mid + " " + y2 + " " + x2 + " " + y2;
}

function drawNode(name, members) {
  const [x, y] = PLACES[name];
  const sub = make("text", { class: "sub", x: x + 12, y: y + 45 });
  const g = make("g", { "data-stage": name }, make("rect", { class: "box", x, y, width: NODE.w, height: NODE.h, rx: 11 }),
    make("text", { class: "name", x: x + 12, y: y + 27 }, name), sub);
  const fills = members.map((_, i) => {
    const left = x + NODE.w - 12 - (members.length - i) * 13 + 3;
    g.append(make("rect", { class: "tank", x: left, y: y + 11, width: 9, height: NODE.h - 22, rx: 3 }));
    const fill = make("rect", { class: "fill", x: left, y: y + NODE.h - 11, width: 9, height: 0, rx: 3 });
    g.append(fill);
    return fill;
  });
  drawn.nodes[name] = { g, sub, fills };
  return g;
}

function drawMap(members) {
  const map = byID("map"), names = members.map((m) => m.name).join(", ");
  drawn.members = names;
  mark(map, "viewBox", "0 0 960 262");
  map.replaceChildren(byID("map-text"));
  for (const [from, to] of PIPES) {
    const d = pipePath(from, to), flow = make("path", { class: "flow", d, "stroke-width": 4 });
    map.append(make("path", { class: "pipe", d, "stroke-width": 9 }), flow);
    drawn.flows[to] = flow;
  }
  drawn.clients = make("text", { class: "sub", x: 44, y: 125, "text-anchor": "middle" });
  map.append(make("g", {}, make("rect", { class: "box", x: 0, y: 86, width: 88, height: 54, rx: 27 }),
    make("text", { class: "name", x: 44, y: 109, "text-anchor": "middle" }, "clients"), drawn.clients));
  for (const name in PLACES) map.append(drawNode(name, members));
  byID("map-legend").replaceChildren(make("span", {}, make("i", {}), "bars: mailbox fill level of " + names + ", from left to right"),
    make("span", {}, "times: p99 per batch (for clients, per request) on the slowest member"));
}

function updateMap(members) {
  if (drawn.members !== members.map((m) => m.name).join(", ")) drawMap(members);
  const told = [], took = members.flatMap((m) => m.figures && m.reach === "live" ? m.figures.requests : []).reduce((most, r) => Math.max(most, r.took.p99_us), 0);
  put(drawn.clients, took > 0 ? duration(took) : "idle");
  for (const name in PLACES) {
    const node = drawn.nodes[name];
    let level = "ok", p99 = 0, rate = 0, held = 0;
    members.forEach((m, i) => {
      const live = m.figures && m.reach === "live";
      mark(node.fills[i].previousSibling, "data-reach", m.reach);
      const own = live ? m.figures.mailboxes.filter((b) => b.stage === name) : [];
      const stage = live && m.figures.stages.find((s) => s.name === name);
      const fill = Math.max(0, ...own.filter((b) => b.capacity > FULL).map(filled)), boxes = own.reduce((l, b) => worse(l, boxLevel(b)), "ok");
      const height = fill > 0 ? Math.max(2, fill * (NODE.h - 22)) : 0;
      mark(node.fills[i], "height", String(height));
      mark(node.fills[i], "y", String(PLACES[name][1] + NODE.h - 11 - height));
      mark(node.fills[i], "data-level", boxes);
      level = worse(level, boxes);
      rate += own.reduce((sum, b) => sum + b.rate, 0);
      if (!stage) return;
      level = worse(level, stageLevel(m.figures, stage));
      p99 = Math.max(p99, stage.service.p99_us);
      held = Math.max(held, inHand(m.figures, name));
    });
    mark(node.g, "data-level", level);
    const peers = name === "peer" ? count(rate) + " batches/s" : p99 > 0 ? duration(p99) : "idle";
    put(node.sub, held > STUCK ? "stuck " + duration(held) : peers);
    mark(drawn.flows[name], "data-rate", rate < 0.5 ? "0" : rate < 50 ? "1" : rate < 2000 ? "2" : "3");
    told.push(name + " " + (level === "ok" ? "is normal" : level === "warn" ? "is slow" : "is stuck") + ", " + node.sub.textContent);
  }
  put(byID("map-text"), told.join("; ") + ".");
}
