/** Formats a date for an input of the type datetime-local. @param {Date} date */
export function localValue(date) {
  return new Date(date.getTime() - 60_000 * date.getTimezoneOffset()).toISOString().slice(0, 19);
}

/** Returns the browser's time zone at a date, such as "UTC", "UTC-8" or "UTC+5:30". @param {Date} date */
export function zoneAt(date) {
  const offset = date.getTimezoneOffset();
  const hours = Math.floor(Math.abs(offset) / 60);
  const minutes = Math.abs(offset) % 60;
  return offset === 0 ? "UTC" : `UTC${offset < 0 ? "+" : "-"}${hours}${minutes ? `:${minutes}` : ""}`;
}

/** @param {string | Date} time */
export function localTime(time, hasSeconds = true) {
  const date = new Date(time);
  return `${localValue(date)
    .slice(0, hasSeconds ? 19 : 16)
    .replace("T", " ")} ${zoneAt(date)}`;
}

/** @param {ParentNode} parent */
export function showLocalTimes(parent) {
  for (const time of parent.querySelectorAll("time")) {
    time.textContent = localTime(time.dateTime, /:\d\d:/.test(time.textContent));
  }
}

showLocalTimes(document);
