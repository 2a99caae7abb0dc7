# Cases for `promtool test rules`.
rule_files: [../../../deploy/prometheus/alerts.yaml]
tests:
  - name: a dead disk raises one alert, which names it
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_problems{job="cairn",instance="a",kind="disk-missing"}', values: 1x5}
      - {series: 'cairn_cluster_disk_unavailable{job="cairn",instance="a",disk="1f",node="s-2",path="/mnt/d2"}', values: 1x5}
      - {series: 'cairn_cluster_disk_unavailable{job="cairn",instance="b",disk="1f",node="s-2",path="/mnt/d2"}', values: 1x5}
      # This store has a directory without a known disk.
      - {series: 'cairn_cluster_problems{job="cairn",namespace="other",kind="disk-out-of-service"}', values: 1x5}
    alert_rule_test:
      - alertname: CairnDiskUnavailable
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: cairn, disk: 1f, node: s-2, path: /mnt/d2}
            exp_annotations:
              summary: The disk /mnt/d2 of s-2 is missing or has failed. `cairn admin status` shows how to replace it.
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="CairnProblem"})
        eval_time: 3m
        exp_samples: [{labels: '{namespace="other"}', value: 1}]

  - name: no gateway is critical
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_problems{job="cairn",kind="no-gateway"}', values: 1x3}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="CairnNoGateway",severity="critical"}', value: 1}]

  - name: a failing cold tier raises one alert
    interval: 1m
    input_series:
      - {series: 'cairn_cluster_problems{job="cairn",instance="a",kind="tier-failing"}', values: 1x7}
      - {series: 'cairn_cluster_problems{job="cairn",instance="b",kind="tier-failing"}', values: 1x7}
      - {series: 'cairn_build_info{job="cairn",instance="a"}', values: 1x7}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="CairnTierFailing",severity="critical"}', value: 1}]

  - name: throttled requests neither raise nor hide the alert about server errors
    interval: 1m
    input_series:
      - {series: 'cairn_http_requests_total{job="cairn",namespace="throttled",status="200"}', values: 0+100x12}
      - {series: 'cairn_http_requests_total{job="cairn",namespace="throttled",status="503"}', values: 0+6000x12}
      - {series: 'cairn_http_server_errors_total{job="cairn",namespace="throttled"}', values: 0x12}
      - {series: 'cairn_http_requests_total{job="cairn",namespace="both",status="200"}', values: 0+100x12}
      - {series: 'cairn_http_requests_total{job="cairn",namespace="both",status="503"}', values: 0+6005x12}
      - {series: 'cairn_http_server_errors_total{job="cairn",namespace="both"}', values: 0+5x12}
      - {series: 'cairn_http_requests_total{job="cairn",namespace="down",status="503"}', values: 0+5x12}
      - {series: 'cairn_http_server_errors_total{job="cairn",namespace="down"}', values: 0+5x12}
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="CairnServerErrors",alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{namespace="both"}', value: 1}, {labels: '{namespace="down"}', value: 1}]

  - name: a process is named by its pod, or else by its address
    interval: 1m
    input_series:
      - {series: 'up{job="cairn",instance="a:9001"}', values: 0x3}
      - {series: 'up{job="cairn",instance="b:9001",pod="cairn-meta-0"}', values: 0x3}
    alert_rule_test:
      - alertname: CairnProcessDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: cairn, instance: "a:9001"}
            exp_annotations: {summary: "a:9001 does not respond to Prometheus."}
          - exp_labels: {severity: warning, job: cairn, instance: "b:9001", pod: cairn-meta-0}
            exp_annotations: {summary: cairn-meta-0 does not respond to Prometheus.}

  - name: large transfers, long polls and one slow minute are not latency
    interval: 1m
    input_series:
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",namespace="slow",operation="HeadObject",le="1.024"}', values: 0+80x20}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",namespace="slow",operation="HeadObject",le="+Inf"}', values: 0+100x20}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",namespace="spike",operation="HeadObject",le="1.024"}', values: 0+100x15 1500+100x4}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",namespace="spike",operation="HeadObject",le="+Inf"}', values: 0+100x20}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",operation="GetObject",le="1.024"}', values: 0x20}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",operation="GetObject",le="+Inf"}', values: 0+100x20}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",operation="ListBucketChanges",le="1.024"}', values: 0x20}
      - {series: 'cairn_http_request_seconds_bucket{job="cairn",operation="ListBucketChanges",le="+Inf"}', values: 0+100x20}
    promql_expr_test:
      - expr: count by (namespace) (ALERTS{alertname="CairnSlowRequests",alertstate="firing"})
        eval_time: 19m
        exp_samples: [{labels: '{namespace="slow"}', value: 1}]

  - name: slow commits and a slow disk are latency, and an idle disk is not
    interval: 1m
    input_series:
      - {series: 'cairn_raft_commit_seconds_bucket{job="cairn",le="0.512"}', values: 0+50x20}
      - {series: 'cairn_raft_commit_seconds_bucket{job="cairn",le="+Inf"}', values: 0+100x20}
      - {series: 'cairn_disk_operation_seconds_bucket{job="cairn",instance="a",disk="1",operation="sync",le="1.024"}', values: 0+5x20}
      - {series: 'cairn_disk_operation_seconds_bucket{job="cairn",instance="a",disk="1",operation="sync",le="+Inf"}', values: 0+10x20}
      - {series: 'cairn_disk_operation_seconds_bucket{job="cairn",instance="a",disk="2",operation="sync",le="1.024"}', values: 0x20}
      - {series: 'cairn_disk_operation_seconds_bucket{job="cairn",instance="a",disk="2",operation="sync",le="+Inf"}', values: 0x20}
      - {series: 'cairn_disk_info{job="cairn",instance="a",disk="1",node="s-1",path="/mnt/d1"}', values: 1x20}
      - {series: 'cairn_disk_info{job="cairn",instance="a",disk="2",node="s-1",path="/mnt/d2"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, path) (ALERTS{alertname=~"CairnSlow.*",alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="CairnSlowMetadata"}', value: 1}
          - {labels: '{alertname="CairnSlowDisk",path="/mnt/d1"}', value: 1}

  - name: a metadata disk is filling if it is half full and reaches its reserve within two days
    interval: 1m
    input_series:
      # After an hour, 3,940 are left. Two more days take 2,880, which is more than the reserve allows.
      - {series: 'cairn_meta_disk_available_bytes{job="cairn",instance="filling"}', values: 4000-1x60}
      - {series: 'cairn_meta_disk_size_bytes{job="cairn",instance="filling"}', values: 10000x60}
      - {series: 'cairn_meta_disk_reserve_bytes{job="cairn",instance="filling"}', values: 1500x60}
      - {series: 'cairn_meta_disk_available_bytes{job="cairn",instance="steady"}', values: 2000x60}
      - {series: 'cairn_meta_disk_size_bytes{job="cairn",instance="steady"}', values: 10000x60}
      - {series: 'cairn_meta_disk_reserve_bytes{job="cairn",instance="steady"}', values: 1500x60}
      - {series: 'cairn_meta_disk_available_bytes{job="cairn",instance="new"}', values: 9900-10x60}
      - {series: 'cairn_meta_disk_size_bytes{job="cairn",instance="new"}', values: 10000x60}
      - {series: 'cairn_meta_disk_reserve_bytes{job="cairn",instance="new"}', values: 1500x60}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="CairnMetadataDiskFilling",alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{instance="filling"}', value: 1}]
