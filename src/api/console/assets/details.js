import { contentOf, share } from "./dialogs.js";
import { pathOf } from "./requests.js";

const section = /** @type {HTMLElement} */ (document.getElementById("preview"));
const { bucket = "", name = "", type = "" } = section.dataset;
const file = { bucket, name: decodeURIComponent(name) };

const content = contentOf({ url: pathOf(file), type, name: file.name });
if (content) section.append(content);

document.getElementById("share")?.addEventListener("click", () => share(file));

// Behind a proxy or a mapped port, only the browser knows the address of the node.
const address = document.getElementById("address");
if (address) address.textContent = location.origin + address.getAttribute("href");
