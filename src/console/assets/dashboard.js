import { drawCharts } from "./charts.js";
import { localTime } from "./times.js";
import { update } from "./update.js";

/** The delay before reconnecting, after the node refused the stream or restarted. */
const RETRY_MS = 5_000;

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
    if (!connection.classList.contains("lost")) show(`No connection to this node since ${time}`, true);
    if (events?.readyState === EventSource.CLOSED) setTimeout(listen, RETRY_MS);
  };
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
