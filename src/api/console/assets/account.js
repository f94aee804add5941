/**
 * Browsers have no way to forget a password. They replace it with one that a script gives them, if the
 * node refuses the known one and accepts the new one.
 *
 * @param {HTMLAnchorElement} link
 */
function logOut({ href }) {
  const request = new XMLHttpRequest();
  request.open("POST", `${href}?replace`, true, "logged-out", "-");
  request.onloadend = () => location.assign(request.status === 204 ? `${href}?done` : href);
  request.send();
}

/** @param {HTMLElement} button */
function copySecret(button) {
  const secret = document.getElementById("secret");
  if (secret) getSelection()?.selectAllChildren(secret);
  // navigator.clipboard needs TLS
  if (secret && document.execCommand("copy")) button.textContent = "Copied";
}

document.addEventListener("click", (event) => {
  const { target } = event;
  if (target instanceof HTMLButtonElement && target.id === "copy-secret") copySecret(target);
  if (!(target instanceof HTMLAnchorElement && target.id === "log-out")) return;
  event.preventDefault();
  logOut(target);
});

// Browsers send the key in http://name:secret@host/ only after a challenge that would also open their dialog.
const login = document.forms.namedItem("login");
const address = new URL(document.URL);
if (login && address.password) {
  for (const [name, value] of Object.entries({ name: address.username, secret: address.password })) {
    /** @type {HTMLInputElement} */ (login.elements.namedItem(name)).value = decodeURIComponent(value);
  }
  login.action = location.origin + login.getAttribute("action");
  login.submit();
}
