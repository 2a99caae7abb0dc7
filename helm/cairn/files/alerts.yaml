# Alerting rules. The chart replaces the matcher of the job with those of the release.
groups:
  - name: cairn
    rules:
      - alert: CairnProcessDown
        expr: up{job="cairn"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} does not respond to Prometheus."
      - alert: CairnAbsent
        expr: absent(cairn_build_info{job="cairn"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No process of Cairn reports metrics. Check the pods, and networkPolicy.consoleFrom.
      - alert: CairnUnavailable
        expr: max by (namespace, job, kind) (cairn_cluster_problems{job="cairn",kind=~"no-leader|no-write-quorum|unreadable-blobs|meta-disk-full|replicas-differ|master-key"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Requests fail or data is at risk: {{ $labels.kind }}. Run `cairn admin status`."
      - alert: CairnProblem
        expr: max by (namespace, job, kind) (cairn_cluster_problems{job="cairn",kind!~"no-leader|no-write-quorum|unreadable-blobs|meta-disk-full|replicas-differ|master-key"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has the problem {{ $labels.kind }}. Run `cairn admin status`."
      - alert: CairnWarning
        expr: max by (namespace, job, kind) (cairn_cluster_warnings{job="cairn"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The cluster has the warning {{ $labels.kind }}. Run `cairn admin status`."
      - alert: CairnDiskFullWithinADay
        expr: (predict_linear(cairn_disk_available_bytes{job="cairn"}[6h], 86400) < 0) * on (instance, disk) group_left (node, path) cairn_disk_info{job="cairn"}
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "At the present rate, {{ $labels.path }} of {{ $labels.node }} is full within a day."
      - alert: CairnServerErrors
        expr: sum by (namespace, job) (rate(cairn_http_requests_total{job="cairn",status=~"500|503"}[5m])) / sum by (namespace, job) (rate(cairn_http_requests_total{job="cairn"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the S3 requests fail with 500 or 503."
      - alert: CairnRestarting
        expr: changes(process_start_time_seconds{job="cairn"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.pod }} has restarted {{ $value }} times in 30 minutes."
      - alert: CairnCertificateExpiring
        expr: cairn_tls_certificate_expiry_time_seconds{job="cairn"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The S3 certificate of {{ $labels.pod }} expires in {{ $value | humanizeDuration }}."
      - alert: CairnNodeCertificateExpiring
        expr: cairn_rpc_certificate_expiry_time_seconds{job="cairn"} - time() < 14 * 86400
        labels: {severity: critical}
        annotations:
          summary: "The certificate with which {{ $labels.pod }} reaches the other roles expires in {{ $value | humanizeDuration }}."
      - alert: CairnProvisioningFailed
        expr: max by (namespace, job) (cairn_provisioning_failed{job="cairn"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The provisioning file cannot be applied. The log of the gateways has the reason.
