import { messageOf } from "../../../core/errors.ts";
import { FROM_SCRIPT, pathOf, problemOf, send, sendPatiently, statusOf } from "./requests.js";
import { localTime } from "./times.js";

/** Text files are shown up to this size. */
const PREVIEW_BYTES = 65_536;

/**
 * Returns an element that shows an object, or null. None of these elements runs scripts, also not those of an SVG
 * image.
 *
 * @param {{ url: string, type: string, name: string }} file
 */
export function contentOf({ url, type, name }) {
  const [kind] = type.split("/");
  if (kind === "image") return Object.assign(document.createElement("img"), { src: url, alt: name });
  if (kind === "video" || kind === "audio") {
    return Object.assign(document.createElement(kind), {
      src: url,
      controls: true,
      preload: "metadata",
      ariaLabel: name,
    });
  }
  if (!/^text\/|json|\bxml\b|yaml|javascript/.test(type)) return null;
  const text = document.createElement("pre");
  showText(url, text).catch((error) => text.append(`No preview: ${messageOf(error)}.`));
  return text;
}

/**
 * Shows an image, a video, a sound or text. Returns false for other objects, which the browser opens itself.
 *
 * @param {HTMLAnchorElement} link
 */
export function preview(link) {
  const name = link.textContent ?? "";
  const content = contentOf({ url: link.href, type: link.dataset["preview"] ?? "", name });
  if (!content) return false;
  const dialog = document.createElement("dialog");
  dialog.innerHTML = `<form method="dialog" class="line"><h2></h2><a class="button">Download</a> <button>Close</button></form>`;
  const title = /** @type {HTMLElement} */ (dialog.querySelector("h2"));
  const download = /** @type {HTMLAnchorElement} */ (dialog.querySelector("a"));
  title.textContent = name;
  download.href = link.href;
  download.download = name.split("/").at(-1) ?? "";
  dialog.setAttribute("aria-label", name);
  dialog.append(content);
  showDialog(dialog);
  return true;
}

/**
 * @param {string} url
 * @param {HTMLElement} element
 */
async function showText(url, element) {
  const answer = await fetch(url, { headers: { ...FROM_SCRIPT, range: `bytes=0-${PREVIEW_BYTES - 1}` } });
  const isEmpty = answer.status === 416;
  element.tabIndex = 0; // so that the keyboard can scroll it
  if (isEmpty) element.textContent = "";
  else element.textContent = answer.ok ? await answer.text() : await problemOf(answer);
  const size = Number(answer.headers.get("content-range")?.split("/")[1]);
  if (answer.ok && size > PREVIEW_BYTES) element.append("\n…\nDownload the object to see the rest.");
}

const CONTENT = `<form method="dialog" class="line"><h2></h2><button>Close</button></form>
<label>Valid for <select autofocus><option value="1h">1 hour</option><option value="1d">1 day</option>
<option value="7d" selected>7 days</option><option value="30d">30 days</option><option value="365d">1 year</option></select></label>
<div class="line"><label>Link <input readonly></label><button class="primary">Copy</button></div>
<p role="status"></p>`;

/**
 * Shows a link with which people can read an object without an access key.
 *
 * @param {{ bucket: string, name: string }} file
 */
export function share({ bucket, name }) {
  const dialog = Object.assign(document.createElement("dialog"), { className: "share", innerHTML: CONTENT });
  const title = /** @type {HTMLElement} */ (dialog.querySelector("h2"));
  const time = /** @type {HTMLSelectElement} */ (dialog.querySelector("select"));
  const link = /** @type {HTMLInputElement} */ (dialog.querySelector("input"));
  const copy = /** @type {HTMLElement} */ (dialog.querySelector(".primary"));
  const status = /** @type {HTMLElement} */ (dialog.querySelector("p"));
  title.textContent = `Share ${name}`;
  dialog.ariaLabel = title.textContent;
  let asking = new AbortController();
  const show = async () => {
    asking.abort(); // a late response would have another time
    asking = new AbortController();
    const { signal } = asking;
    link.value = "";
    status.textContent = "";
    copy.textContent = "Copy";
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
          ? "Everybody who reaches this node may read the object, so the link does not expire."
          : `Everybody with the link may read the object until ${localTime(expires, false)}, as long as your access key may.`;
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
  showDialog(dialog);
  void show();
}

const NEW_FOLDER = `<form method="dialog" class="line"><h2>New folder</h2><button>Close</button></form>
<form class="line"><label>Name <input required autofocus autocomplete="off"></label><button class="primary">Create</button></form>
<p role="alert" class="bad"></p>`;

/**
 * As for S3 clients, a folder is an empty object whose key ends with a slash.
 *
 * @param {{ bucket: string, name: string }} parent
 */
export function newFolder({ bucket, name: parent }) {
  const dialog = Object.assign(document.createElement("dialog"), {
    className: "share",
    innerHTML: NEW_FOLDER,
    ariaLabel: "New folder",
  });
  const form = /** @type {HTMLElement} */ (dialog.querySelector("form + form"));
  const field = /** @type {HTMLInputElement} */ (dialog.querySelector("input"));
  const problem = /** @type {HTMLElement} */ (dialog.querySelector("p"));
  const create = async () => {
    const parts = field.value.trim().replace(/\/$/, "").split("/");
    if (parts.some((part) => /^\.{0,2}$/.test(part))) throw new Error('a name can\'t be empty, "." or ".."');
    const name = `${parent}${parts.join("/")}/`;
    const request = { method: "PUT", headers: { "if-none-match": "*" } };
    await sendPatiently(pathOf({ bucket, name }), request, (reason) => problem.replaceChildren(reason)).catch(
      (error) => {
        if (statusOf(error) !== 412) throw error;
      },
    );
    location.assign(`?${new URLSearchParams({ prefix: name })}`);
  };
  form.onsubmit = (event) => {
    event.preventDefault();
    create().catch((error) => problem.replaceChildren(`No folder was made: ${messageOf(error)}.`));
  };
  showDialog(dialog);
}

/** @param {HTMLDialogElement} dialog */
function showDialog(dialog) {
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
