import { showLocalTimes } from "./times.js";

/**
 * Makes an element look like `html`, and changes only what differs. So the focus, the selection and
 * opened details stay, and screen readers announce no more than needed.
 *
 * @param {Element} element
 * @param {string} html
 */
export function update(element, html) {
  const template = document.createElement("template");
  template.innerHTML = html.trim();
  showLocalTimes(template.content);
  const wanted = template.content.firstElementChild;
  if (wanted) change(element, wanted);
}

/**
 * Like `update`, with nodes that are parsed already.
 *
 * @param {ChildNode} from
 * @param {ChildNode} to
 */
export function change(from, to) {
  if (from.isEqualNode(to)) return;
  if (from.nodeName !== to.nodeName) return from.replaceWith(to);
  if (!(from instanceof Element && to instanceof Element)) {
    from.nodeValue = to.nodeValue;
    return;
  }
  // Reusing an element for something else could put another button under the pointer or the focus.
  if (from.id !== to.id) return from.replaceWith(to);
  for (const { name } of [...from.attributes]) {
    if (name !== "open" && !to.hasAttribute(name)) from.removeAttribute(name);
  }
  for (const { name, value } of to.attributes) {
    if (from.getAttribute(name) !== value) from.setAttribute(name, value);
  }
  if (from.hasAttribute("data-plot")) return; // a chart is in there
  const children = [...to.childNodes];
  while (from.childNodes.length > children.length) from.lastChild?.remove();
  for (const [i, child] of children.entries()) {
    const old = from.childNodes[i];
    if (old) change(old, child);
    else from.append(child);
  }
}
