import { aboutBackup } from "../../../src/api/status/health/backup-notices.ts";
import { stub } from "../../support/fakes/stub.ts";

test("a loss is reported once for each target", () => {
  const report = { shrunk: true, problems: 0 };
  const status = {
    continuous_backup: { target: "/a", shrunk: true, error: "a loss" },
    scheduled_backups: ["/a", "/b"].map((target) => ({ ...report, target })),
    last_backup: report,
  };
  expect(aboutBackup(stub(status))).toMatchObject([
    { level: "bad", code: "backup_shrunk", summary: expect.stringContaining("continuous backup to /a") },
    { code: "backup_shrunk", summary: expect.stringContaining("backup to /b") },
  ]);
  expect(aboutBackup(stub({ ...status, scheduled_backups: [] }))).toHaveLength(1);
});
