# For `promtool test rules`: each alert fires for the series that is bad, and not for the one that is good.
rule_files: [../../deploy/alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'jetway_info{machine="good"}', values: 1+0x90}
      - {series: 'jetway_info{machine="bad"}', values: 1+0x50}
      - {series: 'jetway_link_state{machine="bad",neighbour="x",state="down"}', values: 1+0x90}
      - {series: 'jetway_link_state{machine="good",neighbour="x",state="down"}', values: 0+0x90}
      - {series: 'jetway_link_down_total{machine="bad",neighbour="x"}', values: 0+0x90}
      - {series: 'jetway_link_suspect_total{machine="bad",neighbour="x"}', values: 0+1x90}
      - {series: 'jetway_refusals_total{machine="bad",code="overloaded"}', values: 0+1x90}
      - {series: 'jetway_refusals_total{machine="good",code="no-route"}', values: 0+1x90}
      - {series: 'jetway_certificate_expiry_timestamp_seconds{machine="bad"}', values: 86400+0x90}
      - {series: 'jetway_certificate_expiry_timestamp_seconds{machine="good"}', values: 8640000+0x90}
      - {series: 'jetway_configuration_loads_total{machine="bad",result="refused"}', values: 0+0x60 1+0x30}
      - {series: 'jetway_configuration_loads_total{machine="good",result="refused"}', values: 1+0x90}
      - {series: 'jetway_spans_dropped_total{machine="bad",cause="queue"}', values: 0+9x90}
      - {series: 'jetway_service_requests_total{service="bad"}', values: 0+0x90}
      - {series: 'jetway_service_connections_total{service="bad"}', values: 0+100x90}
      - {series: 'jetway_service_errors_total{service="bad",cause="refused"}', values: 0+6x90}
      - {series: 'jetway_service_requests_total{service="good"}', values: 0+100x90}
      - {series: 'jetway_service_connections_total{service="good"}', values: 0+1x90}
      - {series: 'jetway_service_errors_total{service="good",cause="failed"}', values: 0+4x90}
      - {series: 'jetway_service_response_seconds_bucket{service="bad",le="1"}', values: 0+90x90}
      - {series: 'jetway_service_response_seconds_bucket{service="bad",le="2.5"}', values: 0+100x90}
      - {series: 'jetway_service_response_seconds_bucket{service="bad",le="+Inf"}', values: 0+100x90}
      - {series: 'jetway_service_open_breakers{service="bad"}', values: 1+0x90}
    promql_expr_test:
      - expr: count(count by (alertname) (ALERTS{alertstate="firing"}))
        eval_time: 70m
        exp_samples: [{labels: "{}", value: 10}]
      - expr: ALERTS{machine!="bad",service!="bad"}
        eval_time: 70m
        exp_samples: []
  - interval: 1m  # with an issuer, the lifetime may be short or long
    input_series:
      - {series: 'jetway_certificate_expiry_timestamp_seconds{machine="good"}', values: 86400+0x20}
      - {series: 'jetway_certificate_renewal_overdue{machine="good"}', values: 0+0x20}
      - {series: 'jetway_certificate_expiry_timestamp_seconds{machine="bad"}', values: 8640000+0x20}
      - {series: 'jetway_certificate_renewal_overdue{machine="bad"}', values: 1+0x20}
    promql_expr_test:
      - expr: count by (machine) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{machine="bad"}', value: 1}]
