// The navigation. The URL's fragment selects one view, and the findings stay above all of them.

function showView() {
  const links = [...document.querySelectorAll("nav a")];
  const current = links.find((a) => a.hash === location.hash) || links[0];
  for (const a of links) mark(a, "aria-current", a === current ? "page" : "false");
  for (const view of document.querySelectorAll("[data-view]")) view.hidden = "#" + view.dataset.view !== current.hash;
}
