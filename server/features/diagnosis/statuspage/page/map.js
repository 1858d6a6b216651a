// The flow as a picture: a box for each stage, with the mean request's time in it and a tank for each member.

// A layout has the height of the boxes and of their tanks, and the left, top and width of each box.
const WIDE = {
  size: [1100, 178], height: 52, tank: 34,
  places: {
    clients: [2, 63, 112], rpc: [150, 63, 130], propose: [316, 63, 150], replicate: [502, 63, 150],
    peer: [706, 2, 196], persist: [706, 63, 196], apply: [706, 124, 196],
    watch: [956, 2, 142], expire: [956, 63, 142], backend: [956, 124, 142],
  },
};
const NARROW = {
  size: [346, 272], height: 48, tank: 16,
  places: {
    clients: [2, 2, 94], rpc: [110, 2, 100], propose: [224, 2, 120], replicate: [224, 70, 120], peer: [2, 70, 196],
    persist: [2, 146, 164], apply: [180, 146, 164], watch: [2, 222, 108], expire: [119, 222, 108], backend: [236, 222, 108],
  },
};
const PIPES = [
  ["clients", "rpc"], ["rpc", "propose"], ["propose", "replicate"], ["replicate", "peer"], ["replicate", "persist"],
  ["replicate", "apply"], ["apply", "watch"], ["apply", "expire"], ["apply", "backend"],
];
// GROUP_BOXES has the box of each group of steps that is not named after one.
const GROUP_BOXES = { RPC: "rpc", read: "rpc", peers: "peer" };
const AFTER_RESPONSE = ["watch", "expire", "backend"];
const TANK = { width: 6, pitch: 8, margin: 9 };

const drawn = { nodes: {}, flows: {}, members: "", layout: null };

function pipePath(layout, from, to) {
  const [x1, y1, w1] = layout.places[from], [x2, y2, w2] = layout.places[to], h = layout.height;
  if (layout === NARROW && y1 !== y2) {
    const mid = (y1 + h + y2) / 2;
    return `M${x1 + w1 / 2} ${y1 + h} C${x1 + w1 / 2} ${mid + 8} ${x2 + w2 / 2} ${mid - 8} ${x2 + w2 / 2} ${y2}`;
  }
  const [start, end] = x1 < x2 ? [x1 + w1, x2] : [x1, x2 + w2], mid = (start + end) / 2;
  return `M${start} ${y1 + h / 2} C${mid} ${y1 + h / 2} ${mid} ${y2 + h / 2} ${end} ${y2 + h / 2}`;
}

function drawNode(layout, name, members) {
  const [x, y, width] = layout.places[name], height = layout.height;
  const sub = make("text", { class: "sub", x: x + 10, y: y + height / 2 + 15 });
  const g = make("g", { "data-stage": name }, make("rect", { class: "box", x, y, width, height, rx: name === "clients" ? 20 : 10 }),
    make("text", { class: "name", x: x + 10, y: y + height / 2 - 3 }, name === "peer" ? "network and peers" : name), sub);
  g.append(make("title", {}, Object.fromEntries(STAGES)[name] || "receives requests, serves reads and responds"));
  const pitch = Math.min(TANK.pitch, width / 4 / members.length);
  const fills = (["clients", "rpc"].includes(name) ? [] : members).map((m, i) => {
    const tank = { x: x + width - 7 - (members.length - i) * pitch, y: y + TANK.margin, width: pitch * TANK.width / TANK.pitch, rx: 2 };
    const fill = make("rect", { class: "fill", ...tank, height: 0 });
    g.append(make("rect", { class: "tank", ...tank, height: layout.tank }, make("title", {}, m.name)), fill);
    return fill;
  });
  drawn.nodes[name] = { g, sub, fills };
  return g;
}

function drawMap(layout, members) {
  const map = byID("map");
  mark(map, "viewBox", "0 0 " + layout.size.join(" "));
  map.replaceChildren(byID("map-text"));
  for (const [from, to] of PIPES) {
    const d = pipePath(layout, from, to), flow = make("path", { class: "flow", d, "stroke-width": 4 });
    map.append(make("path", { class: "pipe", d, "stroke-width": 9 }), flow);
    drawn.flows[to] = flow;
  }
  for (const name in layout.places) map.append(drawNode(layout, name, members));
}

// updateTanks shows how full a stage's mailboxes are. It returns the stage's level, its messages per second, and the
// member that has been on one batch for the longest time.
function updateTanks(name, members) {
  const { fills } = drawn.nodes[name], { places, tank: full } = drawn.layout;
  const sum = { level: "ok", rate: 0, held: 0, holder: "" };
  fills.forEach((tank, i) => {
    const m = members[i], live = Boolean(m.figures);
    mark(tank.previousSibling, "data-reach", m.reach);
    const own = live ? m.figures.mailboxes.filter((b) => b.stage === name) : [];
    const stage = live && m.figures.stages.find((s) => s.name === name);
    const fill = Math.max(0, ...own.filter((b) => b.capacity > FULL).map(filled)), boxes = own.reduce((l, b) => worse(l, boxLevel(b)), "ok");
    const depth = fill > 0 ? Math.max(2, fill * full) : 0;
    mark(tank, "height", String(depth));
    mark(tank, "y", String(places[name][1] + TANK.margin + full - depth));
    mark(tank, "data-level", boxes);
    sum.level = worse(sum.level, boxes);
    sum.rate += own.reduce((rate, b) => rate + b.rate, 0);
    if (!stage) return;
    if (name === "backend") sum.rate += stage.batches; // its mailbox is not in the figures
    sum.level = worse(sum.level, stageLevel(m.figures, stage));
    if (inHand(m.figures, name) > sum.held) Object.assign(sum, { held: inHand(m.figures, name), holder: m.name });
  });
  return sum;
}

function boxOfStep(step) { return GROUP_BOXES[step.group] || step.group; }

function timeInBox(name, request) {
  return (request?.steps || []).filter((s) => boxOfStep(s) === name).reduce((sum, s) => sum + s.mean_us, 0);
}

// boxTime describes the mean request's time in a box.
function boxTime(name, request, rate) {
  if (AFTER_RESPONSE.includes(name)) return rate > 0 ? "background" : "idle";
  if (!request) return "–";
  if (name === "clients") return duration(request.mean_us);
  const us = timeInBox(name, request);
  return us > 0 ? duration(us) + " · " + percent(us / request.mean_us) : "no wait";
}

function updateMap({ members, mean_request: request, past: minute }) {
  const names = members.map((m) => m.name).join(", "), layout = matchMedia("(max-width: 760px)").matches ? NARROW : WIDE;
  if (drawn.members !== names || drawn.layout !== layout) drawMap(layout, members);
  Object.assign(drawn, { members: names, layout });
  const calls = minute ? (minute.reads || 0) + (minute.writes || 0) : members.filter(counted).reduce((sum, m) => sum + m.figures.load.n / Math.max(m.figures.window_s, 1), 0);
  const unknown = minute === NO_RECORD, told = [];
  put(byID("rate"), unknown ? "" : count(calls) + " requests a second");
  put(byID("map-legend"), "Each box is a stage, with the time that the mean request spends in it." +
    (minute ? "" : " Its bars show how full its mailboxes (input queues) are on " + names + "."));
  const longest = Math.max(...Object.keys(layout.places).map((name) => timeInBox(name, request)));
  for (const name in layout.places) {
    const node = drawn.nodes[name], { level, rate, held, holder } = updateTanks(name, members);
    mark(node.g, "data-level", level);
    mark(node.g, "data-longest", String(longest > 0 && timeInBox(name, request) === longest));
    const time = unknown ? "–" : boxTime(name, request, minute ? minute.writes : rate);
    put(node.sub, held > STUCK ? holder + " stuck " + duration(held) : time);
    const flow = minute ? 0 : { rpc: calls, propose: Math.min(calls, rate) }[name] ?? rate; // propose also gets ticks
    if (drawn.flows[name]) mark(drawn.flows[name], "data-rate", flow < 0.5 ? "0" : flow < 50 ? "1" : flow < 2000 ? "2" : "3");
    told.push(name + " " + (level === "ok" ? "is normal" : level === "warn" ? "is slow" : "is stuck") + ", " + node.sub.textContent);
  }
  put(byID("map-text"), unknown ? "No figures." : told.join("; ") + ".");
}
