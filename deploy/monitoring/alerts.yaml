# Rules for Prometheus. Adjust the thresholds to your cluster. docs/metrics.md explains the metrics.
# Each cluster must be a job of its own. Each alert about lost or unsaved data also makes `cask status` fail.
groups:
  - name: cask
    rules:
      # A job belongs to cask if it has that name, or has had its metrics lately. The Helm chart names it after the release.
      - alert: CaskNodeDown
        expr: up{job="cask"} == 0 or (up == 0 and on (job) max_over_time(cask_writeable[1d]))
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} does not respond"
          action: Start it again. If you can't, see "Nodes and disks" in docs/troubleshooting.md.
      # Prometheus has no target for a pod that is pending, so only its peers miss it.
      - alert: CaskNodeMissing
        expr: max by (job) (cask_notice_severity{code="node_down"}) > 0 unless on (job) up == 0
        for: 5m
        annotations:
          summary: "A member of {{ $labels.job }} is down, and is no target of Prometheus"
          action: Run `cask status`, which names it. In Kubernetes, look for a pending pod.
      - alert: CaskTargetsGone
        expr: max by (job) (max_over_time(cask_writeable[1d])) unless on (job) up
        for: 5m
        annotations:
          summary: "Prometheus has no target left for {{ $labels.job }}"
          action: In Kubernetes, look for pending pods. If you have removed this cluster, the alert ends within a day.
      - alert: CaskDriveDown
        expr: cask_drive_up == 0
        for: 5m
        annotations:
          summary: "The drive {{ $labels.drive }} of {{ $labels.instance }} is missing or has failed"
          action: Read the log of this machine. Mount the drive, or an empty one in its place.
      - alert: CaskClusterSplit
        expr: max by (job, namespace) (cask_cluster_total) != min by (job, namespace) (cask_cluster_total)
        for: 5m
        annotations:
          summary: "Nodes of {{ $labels.job }} see clusters of different sizes"
          action: Check that all nodes reach each other at the port CASK_GOSSIP_PORT, UDP and TCP.
      # Lower the threshold for certificates that last only days.
      - alert: CaskCertificateExpires
        expr: cask_certificate_seconds_left < 14 * 86400
        for: 15m
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within two weeks, or has expired"
          action: Run `cask status`, which names it. See "Renewal" in docs/tls.md.
      - alert: CaskUploadsFail
        expr: sum by (job) (rate(cask_put_total{result!="success"}[5m])) > 0
        for: 5m
        annotations:
          summary: Uploads fail, because too few nodes store replicas
          action: Run `cask status`. Start nodes that are down, and free space on full disks.
      - alert: CaskErrors
        expr: sum(rate(cask_http_request_duration_seconds_count{status=~"5.."}[5m])) by (instance) > 0.1
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} answers requests with errors"
          action: Read the page / of this node, and its log.
      - alert: CaskDiskNearlyFull
        expr: cask_disk_free_bytes < 5e9
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} has only {{ $value | humanize1024 }}B free"
          action: Delete objects and run `cask purge`, delete unused blobs with `cask gc`, or add a node. Below CASK_KEEP_FREE the node accepts no uploads.
      - alert: CaskCannotAbsorbLoss
        expr: max by (job) (cask_shortfall_bytes) > 0
        for: 1h
        annotations:
          summary: "After the loss of a machine, {{ $value | humanize1024 }}B of replicas would find no room"
          action: Add a drive or a machine, or delete objects.
      - alert: CaskRepairWaitsForSpace
        expr: cask_repair_postponed > 0
        for: 30m
        annotations:
          summary: "No node has room for another replica of {{ $value }} blobs of {{ $labels.instance }}"
          action: Start any node that is down, add space, delete unused blobs with `cask gc`, or delete objects and run `cask purge`.
      - alert: CaskUnderReplicated
        expr: cask_under_replicated > 0
        for: 2h
        annotations:
          summary: "{{ $value }} replicas have been missing for two hours"
          action: Start missing nodes, or raise CASK_REPAIR_RATE. The log names blobs without a good replica.
      - alert: CaskFilesLost
        expr: max by (job) (cask_files_lost) > 0
        annotations:
          summary: No node has the bytes of {{ $value }} objects
          action: List them with `cask lost`. Restore them with `cask restore`, upload them again, or delete them.
      - alert: CaskFilesUnavailable
        expr: max by (job) (cask_files_unavailable) > 0
        for: 5m
        annotations:
          summary: Only nodes that do not respond may have the bytes of {{ $value }} objects
          action: Start these nodes. Do not remove them while `cask lost` lists objects.
      - alert: CaskBlobsLost
        expr: max by (job) (cask_blobs_lost) > 0
        annotations:
          summary: No node has the bytes of {{ $value }} blobs stored by hash
          action: List them with `cask lost`. Restore them with `cask restore`, upload them again, or delete them with `cask rm`.
      - alert: CaskBlobsUnavailable
        expr: max by (job) (cask_blobs_unavailable) > 0
        for: 5m
        annotations:
          summary: Only nodes that do not respond may have the bytes of {{ $value }} blobs stored by hash
          action: Start these nodes. Do not remove them while `cask lost` lists blobs.
      - alert: CaskReplicasCorrupt
        expr: increase(cask_quarantined_total[1d]) > 0
        annotations:
          summary: "{{ $labels.instance }} found damaged replicas, which were replaced"
          action: Check the disk and the memory of this machine.
      - alert: CaskReplicasVanished
        expr: increase(cask_vanished[1d]) > 0
        annotations:
          summary: "Something else has deleted replicas of {{ $labels.instance }}"
          action: Look for a lifecycle rule of its bucket, or a cleanup job on its disk. Then run `cask lost`.
      # A pass of a large disk takes days, so one that advances is overdue only after a month.
      - alert: CaskScrubOverdue
        expr: (cask_scrub_due_seconds < -6 * 3600 and changes(cask_scrub_bytes[6h]) == 0) or cask_scrub_due_seconds < -30 * 86400
        for: 15m
        annotations:
          summary: "The scrub of {{ $labels.instance }} is overdue, so damage may go unnoticed"
          action: Check the worker "scrub" on the page of this node. If it runs, see "The pace of the scrub" in docs/workers.md.
      - alert: CaskReplicasUnreadable
        expr: cask_unverified > 0
        for: 1h
        annotations:
          summary: "{{ $labels.instance }} can't read {{ $value }} replicas"
          action: Replace the disk.
      - alert: CaskRepairStuck
        expr: cask_repair_waiting > 0 and rate(cask_rebalance_total[30m]) == 0
        for: 30m
        annotations:
          summary: "{{ $labels.instance }} does not repair the {{ $value }} keys that wait for it"
          action: Check the background work on the page of this node, and the reasons in its log.
      - alert: CaskS3Retries
        expr: rate(cask_s3_retries[10m]) > 1
        for: 10m
        annotations:
          summary: "{{ $labels.instance }} repeats many requests to its S3 server"
          action: The server throttles this node, or the network is unreliable.
      - alert: CaskEventsLate
        expr: max by (job, target) (cask_events_backlog_age_seconds) > 900
        for: 5m
        annotations:
          summary: Events have waited for the webhook {{ $labels.target }} for more than 15 minutes
          action: Run `cask events` for the last error. Repair the target, or skip the event that it refuses.
      - alert: CaskEventsExpired
        expr: increase(cask_events_total{result="expired"}[1d]) > 0
        annotations:
          summary: Events for the webhook {{ $labels.target }} were given up after CASK_EVENTS_KEEP
          action: Repair the target, and let it compare its data with a list of the bucket.
      - alert: CaskAuditLinesDropped
        expr: increase(cask_audit_dropped[1h]) > 0
        annotations:
          summary: "The audit log of {{ $labels.instance }} lacks lines"
          action: Check the space and the speed of the disk of CASK_AUDIT_LOG.
      - alert: CaskBackupShowsLoss
        expr: max by (job) (cask_backup_shrunk) > 0
        for: 5m
        annotations:
          summary: The cluster has lost much of what its backup has
          action: Run `cask status`, which says how to restore the objects or to accept the loss.
      - alert: CaskBackupFails
        expr: max by (job) (cask_backup_overdue + cask_backup_problems) > 0
        for: 15m
        annotations:
          summary: A backup is overdue, or lacks objects
          action: Run `cask status`, which names the target and the problem.
