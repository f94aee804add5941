import { problemOf } from "./requests.js";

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
