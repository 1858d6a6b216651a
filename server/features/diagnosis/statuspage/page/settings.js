// The settings that can change while the members run.

function updateSettings({ members, tune_command: command }) {
  const known = members.filter((m) => m.settings).map((m) => ({ ...m, settings: Object.fromEntries(m.settings.map((s) => s.split("="))) }));
  byID("settings-panel").hidden = known.length === 0;
  const names = [...new Set(known.flatMap((m) => Object.keys(m.settings)))].sort();
  const rows = names.map((name) => {
    const values = known.map((m) => m.settings[name]), differ = new Set(values.filter(Boolean)).size > 1;
    const cell = (value) => value && name in DEFAULTS && value !== DEFAULTS[name] ? make("mark", {}, value) : value;
    const tag = differ ? make("span", { class: "tag", "data-kind": "differ" }, "members differ") : "";
    return { cells: [name, ...values.map((value) => cell(value) ?? "–"), DEFAULTS[name] ?? "–", tag], texts: 1 };
  });
  listOf(byID("settings"), ["setting", ...known.map((m) => m.name || m.id), "default", ""], rows, "");
  put(byID("settings-command"), command + " NAME=VALUE");
}
