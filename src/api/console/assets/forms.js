/** Keeps forms from being sent by accident. The node makes a repetition harmless: see `sent-form.ts`. */

// The second click of a double click would cancel the first request, or hit a button of the next page.
document.addEventListener("click", (event) => {
  const { target, detail } = event;
  if (detail > 1 && target instanceof HTMLButtonElement && target.form?.method === "post") event.preventDefault();
});

// Whoever goes back to a page and sends its form again means a new action, which the node checks against the state.
addEventListener("pageshow", ({ persisted }) => {
  if (!persisted) return;
  for (const field of document.querySelectorAll('form:has([name="shown"]) [name="action_id"]')) {
    field.setAttribute("value", `${field.getAttribute("value")}+`);
  }
});
