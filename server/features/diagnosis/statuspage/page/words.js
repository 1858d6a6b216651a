"use strict";
// Labels and formatting.

const STAGES = [
  ["clients", "request latency"],
  ["propose", "admits and batches"], ["replicate", "runs Raft"],
  ["peer", "sends to peers"], ["persist", "writes the log to disk"],
  ["apply", "updates the state"], ["watch", "notifies watchers"],
  ["expire", "expires leases"], ["backend", "writes the database"],
];

const PARTS = ["receive", "queue", "propose", "forward", "replicate", "persist", "write", "fsync", "quorum", "commit", "apply", "reply",
  "barrier", "catchup", "admission", "read"];
const SPARE_COLORS = 6, rareParts = [];

// partColor is the custom property of a part. The rare parts get spare colours in the order of their appearance.
function partColor(name) {
  if (PARTS.includes(name)) return "var(--c-" + name + ")";
  if (!rareParts.includes(name)) rareParts.push(name);
  return "var(--c-spare-" + rareParts.indexOf(name) % SPARE_COLORS + ")";
}

// CPU_VERDICTS are the labels of the verdicts that blame a lack of CPU time and not one part of a request.
const CPU_VERDICTS = {
  cpu: "CPU starvation", throttled: "CPU throttling", gc: "garbage collection", flood: "flooding client",
  watchers: "busy watchers",
};

// PAUSE_VERDICTS are those that blame a member that was stopped or silent.
const PAUSE_VERDICTS = { leader: "paused leader", follower: "paused follower" };

// JOB_VERDICTS name the background job that a write of the log waited behind.
const JOB_VERDICTS = ["compaction", "defragmentation", "backup", "snapshot", "archive", "scrub", "purge"];

// partLabel names a part. Parts are exclusive, so "persist" is the stage's time without its write and fsync.
function partLabel(name) { return { persist: "persist (other)", password: "password hashing" }[name] || CPU_VERDICTS[name] || PAUSE_VERDICTS[name] || name; }

// PART_MEANINGS explains the parts of a request whose names do not.
const PART_MEANINGS = {
  queue: "waiting to be proposed", propose: "joining a batch", forward: "round trip to the leader",
  replicate: "appending to the log", write: "writing the log", fsync: "syncing the log to disk",
  quorum: "waiting for a majority", commit: "waiting to be applied", apply: "updating the state",
  barrier: "the leader confirms a read", catchup: "a read waits for earlier writes", admission: "waiting for memory",
};

const UNITS = [["d", 86400e6], ["h", 3600e6], ["min", 60e6], ["s", 1e6], ["ms", 1e3]];

// duration gives the same text as text.Duration in Go, which rounds an exact tie to the even digit.
function duration(us) {
  const [unit, size] = UNITS.find(([, size]) => us >= size) || [];
  if (!unit) return Math.trunc(us) + " µs";
  const n = us / size, roundsDown = n < 10 ? n % 1 === 0.25 : n % 2 === 0.5;
  return Number((roundsDown ? n - 0.01 : n).toFixed(n < 10 ? 1 : 0)) + " " + unit;
}

// span is duration for whole seconds.
function span(seconds) { return seconds < 1 ? "0 s" : duration(1e6 * Math.floor(seconds)); }

function count(n) {
  if (n >= 1e9) return (n / 1e9).toFixed(1) + "G";
  if (n >= 1e6) return (n / 1e6).toFixed(1) + "M";
  if (n >= 1e4) return Math.round(n / 1e3) + "k";
  if (n >= 1e3) return (n / 1e3).toFixed(1) + "k";
  return n >= 10 || Number.isInteger(n) ? String(Math.round(n)) : n.toFixed(1);
}

function percent(share) { return share < 0.005 ? "<1 %" : Math.round(100 * share) + " %"; }

function bytes(n) {
  for (const [unit, size] of [["GiB", 2 ** 30], ["MiB", 2 ** 20], ["KiB", 2 ** 10]]) {
    if (n >= size) return (n / size).toFixed(n < 10 * size ? 1 : 0) + " " + unit;
  }
  return Math.round(n) + " B";
}

// estimate formats a percentile, which is accurate only to a factor of two.
function estimate(us) { return us < 1 ? duration(us) : "~" + duration(Number(us.toPrecision(2))); }

// pair is the median and the 99th percentile.
function pair(spread) {
  return spread.n === 0 ? "–" : estimate(spread.p50_us) + " · " + estimate(spread.p99_us);
}

// make is a new element: attributes are text, "class" among them; children are elements or text.
function make(tag, attributes, ...children) {
  const svg = ["svg", "g", "rect", "path", "text", "title"].includes(tag);
  const e = svg ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag);
  for (const name in attributes) e.setAttribute(name, attributes[name]);
  e.append(...children);
  return e;
}

function byID(id) { return document.getElementById(id); }

// put changes a text only when it is another one, so that a screen reader is not told again.
function put(e, text) { if (e.textContent !== text) e.textContent = text; }

function mark(e, name, value) { if (e.getAttribute(name) !== value) e.setAttribute(name, value); }

// clockTime is local, like every time on the page. Its style is "medium" with seconds, and "short" without.
function clockTime(date, style = "medium") {
  return date.toLocaleTimeString([], { hourCycle: "h23", timeStyle: style });
}

function dayOf(date) { return date.toLocaleDateString([], { month: "short", day: "numeric" }); }

// dateTime formats a time in ms, with its date unless that is today's.
function dateTime(ms, style) {
  const date = new Date(ms), today = date.toDateString() === new Date().toDateString();
  return (today ? "" : dayOf(date) + " ") + clockTime(date, style);
}

function minuteText(ms) { return dateTime(ms, "short"); }

// zoneOffset is the ms by which the local clock is ahead of UTC at a time.
function zoneOffset(ms) { return -60000 * new Date(ms).getTimezoneOffset(); }

// newTab is a link that keeps this page open, with its chart and its login.
function newTab(href, text) { return make("a", { href, target: "_blank", rel: "noreferrer" }, text); }

// replaceItems gives an element new children. It changes the old ones in place where it can, which keeps the focus and
// the user's selection. An item with a data-key changes only the child with that key.
function replaceItems(parent, items) {
  const keys = new Set(items.map((item) => item.dataset?.key));
  for (const old of [...parent.children]) if (old.dataset.key && !keys.has(old.dataset.key)) old.remove();
  items.forEach((item, i) => {
    const old = parent.childNodes[i];
    if (!old || old.dataset?.key !== item.dataset?.key) parent.insertBefore(item, old ?? null);
    else if (old.nodeName !== item.nodeName) old.replaceWith(item);
    else if (old.nodeType === Node.TEXT_NODE) put(old, item.data);
    else if (!old.isEqualNode(item)) patch(old, item);
  });
  while (parent.childNodes.length > items.length) parent.lastChild.remove();
}

function patch(old, item) {
  for (const name of old.getAttributeNames()) if (!item.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of item.attributes) {
    if (name === "style") old.style.cssText = value; // the page's policy forbids setting the attribute
    else mark(old, name, value);
  }
  replaceItems(old, [...item.childNodes]);
}
