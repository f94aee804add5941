/** Closes the menu of a row when people expect it. Browsers do the rest, because it is a `details` element. */

export function openMenu() {
  return document.querySelector(".menu[open]");
}

export function closeMenu() {
  const menu = openMenu();
  if (menu?.contains(document.activeElement)) menu.querySelector("summary")?.focus();
  menu?.removeAttribute("open");
}

// This runs before the chosen action, so that a dialog returns the focus to the menu's button.
document.addEventListener(
  "click",
  ({ target }) => {
    if (target !== openMenu()?.querySelector("summary")) closeMenu();
  },
  { capture: true },
);

document.addEventListener("keydown", ({ key }) => {
  if (key === "Escape") closeMenu();
});

document.addEventListener("focusin", ({ target }) => {
  if (target instanceof Node && !openMenu()?.contains(target)) closeMenu();
});

// The menu of a row at the bottom of the window would be out of sight.
document.addEventListener("toggle", () => openMenu()?.lastElementChild?.scrollIntoView({ block: "nearest" }), {
  capture: true,
});
