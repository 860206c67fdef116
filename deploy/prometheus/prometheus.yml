# An example configuration that scrapes three Holdfast nodes and loads the alert rules in this directory.
#
# metrics-listen uses loopback by default. Either run Prometheus or an agent on each node, or bind metrics-listen to a
# private monitoring network. The endpoint has no authentication and reveals queue names.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - holdfast.rules.yml

scrape_configs:
  - job_name: holdfast
    metrics_path: /metrics
    static_configs:
      - targets: ["node1.example.net:9463", "node2.example.net:9463", "node3.example.net:9463"]
