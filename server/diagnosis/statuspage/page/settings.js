// The settings that can change while the members run.

function updateSettings({ members, tune_command: command }) {
  const known = members.filter((m) => m.settings).map((m) => ({ ...m, settings: Object.fromEntries(m.settings.map((s) => s.split("="))) }));
  byID("settings-panel").hidden = known.length === 0;
  const names = [...new Set(known.flatMap((m) => Object.keys(m.settings)))].sort();
  listOf(byID("settings"), ["setting", ...known.map((m) => m.name || m.id)],
    names.map((name) => ({ cells: [name, ...known.map((m) => m.settings[name] ?? "–")], texts: 1 })), "");
  put(byID("settings-command"), command + " NAME=VALUE");
}
