import uPlot from "/assets/uplot.js";

const HEIGHT = 170;

/** @typedef {{ label: string, values: (number | null)[] }} Line */

/** @type {Map<Element, { drawn: string, plot: uPlot }>} */
const plots = new Map();

/** Draws the charts whose data changed. */
export function drawCharts() {
  for (const element of document.querySelectorAll("[data-plot]")) {
    const data = element.getAttribute("data-plot") ?? "";
    const known = plots.get(element);
    if (known?.drawn === data) continue;
    /** @type {{ from: number, step: number, lines: Line[] }} */
    const { from, step, lines } = JSON.parse(data);
    const times = lines[0]?.values.map((_, i) => from + i * step) ?? [];
    const columns = /** @type {uPlot.AlignedData} */ ([times, ...lines.map(({ values }) => values)]);
    known?.plot.setData(columns);
    const plot = known?.plot ?? new uPlot(optionsFor(element, lines), columns, /** @type {HTMLElement} */ (element));
    plots.set(element, { drawn: data, plot });
    showNewest(plot);
  }
}

/** Shows the newest values in the legend while the pointer is outside the chart. @param {uPlot} plot */
function showNewest(plot) {
  if (plot.cursor.idx == null) plot.setLegend({ idx: plot.data[0].length - 1 });
}

/**
 * @param {Element} element
 * @param {Line[]} lines
 * @returns {uPlot.Options}
 */
function optionsFor(element, lines) {
  const color = (/** @type {string} */ name) => () => getComputedStyle(element).getPropertyValue(name);
  const axis = { stroke: color("--axis"), grid: { stroke: color("--grid"), width: 1 }, ticks: { show: false } };
  const font = "12px system-ui, sans-serif";
  return {
    width: element.clientWidth,
    height: HEIGHT,
    // a chart without requests has a scale, too
    scales: { y: { range: (_plot, _min, max) => [0, Math.max(1, max * 1.1)] } },
    axes: [
      { ...axis, font, size: 24, grid: { show: false }, values: "{HH}:{mm}" },
      { ...axis, font, size: 44 },
    ],
    series: [
      { value: "{HH}:{mm}:{ss}" },
      ...lines.map(({ label }, i) => ({
        label,
        stroke: color(`--line-${i + 1}`),
        width: 1.5,
        points: { show: true, size: 4, filter: isolated },
      })),
    ],
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [showNewest] },
  };
}

/**
 * Returns the values that no line reaches. The others need no points.
 *
 * @param {uPlot} plot
 * @param {number} line
 */
function isolated(plot, line) {
  const values = plot.data[line] ?? [];
  return [...values.keys()].filter((i) => values[i] != null && values[i - 1] == null && values[i + 1] == null);
}

/** Colors and sizes are read when a chart is drawn. */
function drawAgain() {
  for (const [element, { plot }] of plots) plot.setSize({ width: element.clientWidth, height: HEIGHT });
}

addEventListener("resize", drawAgain);
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAgain);
