import { Metrics } from "../../../src/api/serving/metrics.ts";
import { joinPages } from "../../../src/server/launch/machine-metrics.ts";

test("one page has the series of all drives, grouped by metric, and says which drives are down", async () => {
  const metrics = new Metrics();
  metrics.uploads.inc({ result: "success" });
  const { text } = await metrics.page();
  const page = joinPages([
    { folder: "/a", text, hasFailed: false },
    { folder: '/"$&', text, hasFailed: true },
    { folder: "/c", text: null, hasFailed: false },
  ]);
  const second = 'drive="/\\"$&"';
  expect(page).toContain(`cask_drive_up{drive="/a"} 1\ncask_drive_up{${second}} 0\ncask_drive_up{drive="/c"} 0\n`);
  expect(page).toContain(`counter\ncask_put_total{result="success"} 1\ncask_put_total{${second},result="success"} 1\n`);
  expect(page).toContain(`cask_quarantined_total 0\ncask_quarantined_total{${second}} 0\n`);
});
