// Keeps the overview up to date, and says so plainly when it cannot. Everything else works without a script.
const [glance, stale, said] = ["glance", "stale", "said"].map((id) => document.getElementById(id));
const SILENCE_MS = 8000; // The server sends something every 3 s.
let source;
let heard = new Date();
const PRESS_MS = 2000; // The longest that an update waits for a button or a finger.
const CLICK_MS = 100; // The click comes a moment after the release.
let pending = "";
let heldUntil = 0;

/** Shows the latest update. A click is lost if its link is replaced between the press and the release, so it waits for that. */
function show() {
  if (!pending) return;
  if (Date.now() < heldUntil) return void setTimeout(show, CLICK_MS);
  const focused = glance.contains(document.activeElement) && document.activeElement.id;
  [glance.innerHTML, pending] = [pending, ""];
  if (focused) document.getElementById(focused)?.focus({ preventScroll: true });
  const verdict = glance.querySelector("h1").textContent;
  if (said.textContent !== verdict) said.textContent = verdict;
  entitle();
}

glance.addEventListener("pointerdown", () => (heldUntil = Date.now() + PRESS_MS));
addEventListener("pointerup", () => (heldUntil = Date.now() + CLICK_MS));

/** Lets the tab show a problem while the page is in the background. */
function entitle() {
  const problem = stale.textContent ? "Out of date" : glance.querySelector("h1.bad")?.textContent;
  document.title = problem ? `${problem} · ${glance.dataset.title}` : glance.dataset.title;
}

function listen() {
  source?.close();
  source = new EventSource("/live");
  source.onmessage = ({ data }) => {
    heard = new Date();
    stale.textContent = "";
    glance.classList.remove("stale");
    entitle();
    pending = data || pending;
    show();
  };
}

listen();
setInterval(() => {
  if (new Date() - heard < SILENCE_MS) return;
  stale.textContent ||= `Out of date since ${heard.toLocaleTimeString()}: this node does not answer, or your session has ended. ` +
    "Reload, or open the page of another node.";
  glance.classList.add("stale");
  entitle();
  listen();
}, SILENCE_MS / 2);
