import { drawCharts } from "./charts.js";
import { send, statusOf } from "./requests.js";
import { localTime } from "./times.js";
import { update } from "./update.js";

/** The delay before reconnecting, after the node refused the stream or restarted. */
const RETRY_MS = 5_000;

const UNKNOWN_HEALTH = `<section id="health" data-level="warn">
<h1 aria-live="polite">Status unknown</h1>
<p class="lead">This node does not respond, so the figures below are out of date. Start it again, or open the dashboard of another node.</p>
</section>`;

const connection = /** @type {HTMLElement} */ (document.getElementById("connection"));

/** @type {EventSource | undefined} */
let events;

/** The node sends the HTML of each section that changed. */
function listen() {
  events?.close();
  if (document.hidden) return; // browsers allow few connections to a host
  events = new EventSource("/events/");
  events.onmessage = ({ data }) => {
    show("Live", false);
    for (const [id, html] of Object.entries(JSON.parse(data))) {
      const section = document.getElementById(id);
      if (section) update(section, html);
    }
    drawCharts();
  };
  events.onerror = () => {
    const time = localTime(new Date());
    if (!connection.classList.contains("lost")) {
      show(`No connection to this node since ${time}`, true);
      withdrawHealth();
    }
    void reloadIfRefused();
    if (events?.readyState === EventSource.CLOSED) setTimeout(listen, RETRY_MS);
  };
}

/** The first update after a reconnection has all sections, and so brings these back. */
function withdrawHealth() {
  const health = document.getElementById("health");
  if (health) update(health, UNKNOWN_HEALTH);
  document.getElementById("nodes")?.setAttribute("hidden", "");
}

/** An event stream does not tell why it has failed. Without a valid login, the page turns into the login page. */
async function reloadIfRefused() {
  const status = await send("/log/", { method: "HEAD" }).then(() => 200, statusOf);
  if (status === 401 || status === 403) location.reload();
}

/**
 * @param {string} text
 * @param {boolean} isLost
 */
function show(text, isLost) {
  if (connection.textContent !== text) connection.textContent = text;
  connection.classList.toggle("lost", isLost);
}

document.addEventListener("visibilitychange", listen);
drawCharts();
listen();
