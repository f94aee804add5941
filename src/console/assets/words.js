const numbers = new Intl.NumberFormat("en");
const UNITS = ["bytes", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** @param {number} number */
export function formatNumber(number) {
  return numbers.format(number);
}

/** @param {number} count */
export function formatFiles(count) {
  return `${formatNumber(count)} file${count === 1 ? "" : "s"}`;
}

/** The name of one file, or the number of several. @param {{ name: string }[]} files */
export function namesOf(files) {
  return files.length === 1 && files[0] ? files[0].name : formatFiles(files.length);
}

/** @param {number} bytes */
export function formatBytes(bytes) {
  const unit = Math.floor(Math.log2(Math.max(1, bytes)) / 10);
  const amount = bytes / 1024 ** unit;
  return bytes === 1 ? "1 byte" : `${Number(amount.toFixed(unit === 0 ? 0 : amount < 10 ? 2 : 1))} ${UNITS[unit]}`;
}

/** @param {number} seconds */
export function formatSeconds(seconds) {
  if (seconds < 120) return `${Math.ceil(seconds)} s`;
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`;
}

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}
