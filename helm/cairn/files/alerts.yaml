# Alerting rules for a Prometheus that scrapes the console of every process in a job named `cairn`.
# The label `namespace` tells several stores apart. The Helm chart selects its release's job and namespace instead.
# docs/reference/findings.md explains the kinds of problems and warnings. The target "sns" stands for the topics of
# users, and the node "dev" for a single server.
# If one disk takes longer than 6 hours to rebuild, raise the time of CairnUnderReplicated.
groups:
  - name: cairn
    rules:
      - alert: CairnProcessDown
        expr: up{job="cairn"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} does not respond to Prometheus."
      - alert: CairnAbsent
        expr: absent(cairn_build_info{job="cairn"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No process of Cairn reports metrics. Check the processes, the scrape configuration, and any firewall or network policy.
      - alert: CairnUnavailable
        expr: max by (namespace, job, kind) (cairn_cluster_problems{job="cairn",kind=~"no-leader|no-write-quorum|writes-refused|unreadable-blobs|meta-disk-full|replicas-differ|master-key"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Requests fail or data is at risk: {{ $labels.kind }}. Run `cairn admin status`."
      - alert: CairnNoGateway
        expr: max by (namespace, job) (cairn_cluster_problems{job="cairn",kind="no-gateway"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No gateway runs, so no client is served. Start the gateways, or read their logs.
      - alert: CairnDiskUnavailable
        expr: max by (namespace, job, node, path, disk) (cairn_cluster_disk_unavailable{job="cairn"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The disk {{ or $labels.path $labels.disk }}{{ if ne $labels.node `dev` }} of {{ $labels.node }}{{ end }} is missing or has failed. `cairn admin status` shows how to replace it."
      - alert: CairnTierFailing
        expr: max by (namespace, job) (cairn_cluster_problems{job="cairn",kind="tier-failing"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A cold tier fails, so archived objects may not be restorable. `cairn admin status` has the tier and the cause.
      # Leaves out the disks that CairnDiskUnavailable names.
      - alert: CairnProblem
        expr: >-
          max by (namespace, job, kind) (cairn_cluster_problems{job="cairn",kind!~"no-gateway|tier-failing|no-leader|no-write-quorum|writes-refused|unreadable-blobs|meta-disk-full|replicas-differ|master-key"}) > 0
          unless on (namespace, job, kind)
          (cairn_cluster_problems{job="cairn",kind=~"disk-missing|disk-out-of-service"} and on (namespace, job) cairn_cluster_disk_unavailable{job="cairn"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has the problem {{ $labels.kind }}. Run `cairn admin status`."
      - alert: CairnDataUnreadable
        expr: max by (namespace, job) (cairn_cluster_unreadable_versions{job="cairn"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} versions cannot be read. Bring back nodes, disks and cold tiers, and wipe none. `cairn admin fsck` names the objects."
      - alert: CairnUnderReplicated
        expr: max by (namespace, job) (cairn_cluster_under_replicated_versions{job="cairn"}) > 0
        for: 6h
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} versions still lack shards after 6 hours. Run `cairn admin status`."
      - alert: CairnRepairStalled
        expr: max by (namespace, job) (min_over_time(cairn_cluster_repair_pending_bytes{job="cairn"}[1h])) > 0 and sum by (namespace, job) (increase(cairn_repair_written_bytes_total{job="cairn"}[1h])) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Repair has work, but has written nothing for 2 hours. Run `cairn admin status`."
      - alert: CairnCensusOld
        expr: time() - max by (namespace, job) (cairn_cluster_census_time_seconds{job="cairn"}) > 2 * 86400
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The last census ended {{ $value | humanizeDuration }} ago. Run `cairn admin census`."
      - alert: CairnScrubOverdue
        expr: cairn_disk_scrub_overdue{job="cairn"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ or $labels.pod $labels.instance }} was not scrubbed within its period. Run `cairn admin scrub`."
      - alert: CairnWarning
        expr: max by (namespace, job, kind) (cairn_cluster_warnings{job="cairn",kind!~"consumer-failing|consumer-lagging|consumer-missed-changes"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has the warning {{ $labels.kind }}. Run `cairn admin status`."
      - alert: CairnDeliveryFailing
        expr: max by (namespace, job, kind, target) (cairn_feed_failing_consumers{job="cairn",target!="sns"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Deliveries ({{ $labels.kind }}) to {{ $labels.target }} fail. Run `cairn admin events status`."
      - alert: CairnDeliveryBehind
        expr: max by (namespace, job, kind, target) (cairn_feed_lag_seconds{job="cairn",kind=~"notification|replication",target!="sns"}) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} to {{ $labels.target }} is {{ $value | humanizeDuration }} behind. Run `cairn admin events status`."
      - alert: CairnChangesMissed
        expr: max by (namespace, job, kind, target) (cairn_feed_missed_changes{job="cairn",kind!="replication",target!="sns"}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} changes were removed from a full feed before {{ $labels.target }} got them. Run `cairn admin status`."
      - alert: CairnLogRecordsDropped
        expr: increase(cairn_log_records_total{job="cairn",result="dropped"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has dropped records of the log {{ $labels.log }}. Its own log has the reason."
      - alert: CairnDiskFullWithinADay
        expr: (predict_linear(cairn_disk_available_bytes{job="cairn"}[6h], 86400) < 0) * on (instance, disk) group_left (node, path) cairn_disk_info{job="cairn"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At the present rate, {{ $labels.path }}{{ if ne $labels.node `dev` }} of {{ $labels.node }}{{ end }} is full within a day."
      # New data is refused once only the reserve is left. While half of the disk is free, a burst raises no alert.
      - alert: CairnMetadataDiskFilling
        expr: >-
          predict_linear(cairn_meta_disk_available_bytes{job="cairn"}[6h], 2 * 86400) < cairn_meta_disk_reserve_bytes{job="cairn"}
          and cairn_meta_disk_available_bytes{job="cairn"} < cairn_meta_disk_size_bytes{job="cairn"} / 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At the present rate, a metadata disk of {{ or $labels.pod $labels.instance }} is full within two days, and uploads will fail. Enlarge it, or delete small objects and old versions."
      # The time of a transfer depends on its size and on the client, and a long poll waits on purpose. So this rule
      # takes only requests without object data, and the next two take the steps that all transfers wait for.
      - alert: CairnSlowRequests
        expr: >-
          histogram_quantile(0.9, sum by (namespace, job, le) (rate(cairn_http_request_seconds_bucket{job="cairn",operation=~"HeadBucket|HeadObject|DeleteObject|ListObjects|ListObjectsV2|CreateMultipartUpload"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the requests without object data take over {{ $value | humanizeDuration }}. `cairn admin requests` shows what they wait for."
      - alert: CairnSlowMetadata
        expr: histogram_quantile(0.9, sum by (namespace, job, le) (rate(cairn_raft_commit_seconds_bucket{job="cairn"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the changes of the metadata take over {{ $value | humanizeDuration }}, which delays uploads. Check the disks that hold the metadata, and the network between them."
      - alert: CairnSlowDisk
        expr: >-
          (max without (operation) (histogram_quantile(0.9, rate(cairn_disk_operation_seconds_bucket{job="cairn"}[5m])) > 1))
          * on (namespace, instance, disk) group_left (node, path) cairn_disk_info{job="cairn"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A tenth of the reads, writes or syncs of {{ $labels.path }}{{ if ne $labels.node `dev` }} of {{ $labels.node }}{{ end }} take over {{ $value | humanizeDuration }}. Check the disk, and `cairn admin top` for its load."
      # The requests that a team's rate rejects with 503 count on neither side, so they neither raise nor hide the alert.
      - alert: CairnServerErrors
        expr: >-
          sum by (namespace, job) (rate(cairn_http_server_errors_total{job="cairn"}[5m]))
          / (sum by (namespace, job) (rate(cairn_http_requests_total{job="cairn"}[5m]))
          - sum by (namespace, job) (rate(cairn_http_requests_total{job="cairn",status=~"500|503"}[5m]))
          + sum by (namespace, job) (rate(cairn_http_server_errors_total{job="cairn"}[5m]))) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the S3 requests fail with 500 or 503."
      - alert: CairnRestarting
        expr: changes(process_start_time_seconds{job="cairn"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ or $labels.pod $labels.instance }} has restarted {{ $value }} times in 30 minutes."
      - alert: CairnCertificateExpiring
        expr: cairn_tls_certificate_expiry_time_seconds{job="cairn"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The S3 certificate of {{ or $labels.pod $labels.instance }} expires in {{ $value | humanizeDuration }}."
      - alert: CairnNodeCertificateExpiring
        expr: cairn_rpc_certificate_expiry_time_seconds{job="cairn"} - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The certificate with which {{ or $labels.pod $labels.instance }} reaches the other roles expires in {{ $value | humanizeDuration }}."
      - alert: CairnProvisioningFailed
        expr: max by (namespace, job) (cairn_provisioning_failed{job="cairn"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The provisioning file cannot be applied. The log of the gateways has the reason.
