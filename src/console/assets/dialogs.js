import { messageOf } from "../../core/errors.ts";
import { problemOf, send } from "./requests.js";

/** Text files are shown up to this size. */
const PREVIEW_BYTES = 65_536;

/**
 * Shows an image or text. Returns false for other files, which the browser opens itself.
 *
 * @param {HTMLAnchorElement} link
 */
export function preview(link) {
  const type = link.dataset["preview"] ?? "";
  const isText = /^text\/|json|xml|yaml|javascript/.test(type) && type !== "image/svg+xml";
  if (!isText && !type.startsWith("image/")) return false;
  const dialog = document.createElement("dialog");
  const name = link.textContent ?? "";
  dialog.innerHTML = `<form method="dialog" class="line"><h2></h2><a class="button">Download</a> <button>Close</button></form>`;
  const [title, download] = /** @type {[HTMLElement, HTMLAnchorElement]} */ ([...dialog.querySelectorAll("h2, a")]);
  title.textContent = name;
  download.href = link.href;
  download.download = name.split("/").at(-1) ?? "";
  dialog.setAttribute("aria-label", name);
  const content = document.createElement(isText ? "pre" : "img");
  dialog.append(content);
  if (content instanceof HTMLImageElement) Object.assign(content, { src: link.href, alt: name });
  else void showText(link.href, content);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  return true;
}

/**
 * @param {string} url
 * @param {HTMLElement} element
 */
async function showText(url, element) {
  const answer = await fetch(url, { headers: { range: `bytes=0-${PREVIEW_BYTES - 1}` } });
  const isEmpty = answer.status === 416;
  element.tabIndex = 0; // so that the keyboard can scroll it
  element.textContent = isEmpty ? "" : answer.ok ? await answer.text() : await problemOf(answer);
  const size = Number(answer.headers.get("content-range")?.split("/")[1]);
  if (answer.ok && size > PREVIEW_BYTES) element.append("\n…\nDownload the file to see the rest.");
}

const CONTENT = `<form method="dialog" class="line"><h2></h2><button>Close</button></form>
<label>Valid for <select autofocus><option value="1h">1 hour</option><option value="1d">1 day</option>
<option value="7d" selected>7 days</option><option value="30d">30 days</option><option value="365d">1 year</option></select></label>
<div class="line"><label>Link <input readonly></label><button class="primary">Copy</button></div>
<p role="status"></p>`;

/** Shows a link with which people can read a file without an access key. @param {import("./list.js").Entry} file */
export function share({ bucket, name }) {
  const dialog = Object.assign(document.createElement("dialog"), { className: "share", innerHTML: CONTENT });
  const [title, time, link, copy, status] =
    /** @type {[HTMLElement, HTMLSelectElement, HTMLInputElement, HTMLElement, HTMLElement]} */ ([
      ...dialog.querySelectorAll("h2, select, input, .primary, p"),
    ]);
  title.textContent = `Share ${name}`;
  dialog.ariaLabel = title.textContent;
  let asking = new AbortController();
  const show = async () => {
    asking.abort(); // a late response would have another time
    asking = new AbortController();
    const { signal } = asking;
    [link.value, status.textContent, copy.textContent] = ["", "", "Copy"];
    try {
      const query = new URLSearchParams({ share: name, for: time.value });
      const { path, expires } = JSON.parse(await send(`/files/${bucket}/?${query}`, { signal }));
      link.value = location.origin + path;
      if (expires === null) {
        copy.focus();
        time.parentElement?.remove();
      }
      status.textContent =
        expires === null
          ? "Everybody who reaches this node may read the file, so the link does not expire."
          : `Everybody with the link may read the file until ${expires.slice(0, 16).replace("T", " ")} UTC, or until your access key is removed.`;
    } catch (error) {
      if (!signal.aborted) status.textContent = `No link was made: ${messageOf(error)}.`;
    }
  };
  time.onchange = show;
  copy.onclick = () => {
    link.select();
    // navigator.clipboard needs TLS
    if (link.value !== "" && document.execCommand("copy")) copy.textContent = "Copied";
  };
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
  void show();
}
