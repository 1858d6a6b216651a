// The login form. The token stays in the page's memory.

const LOGIN_POLL = 10000; // ms between two checks whether authentication is still enabled

// asksForLogin tells the member's own refusal from that of a proxy.
function asksForLogin({ status, headers }) { return status === 401 && headers.get("WWW-Authenticate") === "Bearer"; }

// showLogin shows the form, unless the member has said why no login can work here.
async function showLogin(response) {
  const impossible = response.headers.get("Sluice-No-Login"), denied = /denied/.test(await response.text());
  const reason = impossible || session.token && (denied ? "This user does not have the root role." : "The login has ended, as it does after a restart or a change of users. Log in again.");
  session.token = "";
  if (state.last) { // the next user may have a lesser role, and only a reload clears every view and pending request
    history.replaceState({ reason }, "");
    location.reload();
  } else {
    const shown = reason || history.state?.reason;
    if (shown) put(byID("login-error"), shown);
    history.replaceState(null, "");
  }
  byID("main").hidden = true;
  byID("login").hidden = Boolean(state.last); // the reload would discard any input
  byID("login-form").hidden = Boolean(impossible);
  put(byID("cluster"), "");
  pulse("wait", "waiting for a login");
  document.title = "Log in · Sluice";
}

async function authenticate(event) {
  event.preventDefault();
  const body = JSON.stringify({ name: byID("user").value, password: byID("password").value });
  try {
    const response = await send("v3/auth/authenticate", { method: "POST", body }, 60000);
    if (response.status === 404) throw new Error("This address has no login: open the page on a client URL.");
    const result = await readJSON(response).catch((e) => {
      if (!/authentication is not enabled/.test(e.message)) throw e;
      return {};
    });
    session.token = result.token || "";
    byID("password").value = "";
    put(byID("login-error"), "");
    ask();
  } catch (e) {
    put(byID("login-error"), reasonOf(e));
  }
}

// downloadJSON fetches the footer's link with the token, which a plain link cannot send.
async function downloadJSON(event) {
  if (!session.token) return;
  event.preventDefault();
  const url = URL.createObjectURL(await (await get("pipeline.json")).blob());
  make("a", { href: url, download: "pipeline.json" }).click();
  setTimeout(() => URL.revokeObjectURL(url), 60000);
}

byID("login-form").addEventListener("submit", authenticate);
byID("json-link").addEventListener("click", downloadJSON);
