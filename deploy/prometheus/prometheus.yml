# An example: scrape three Holdfast nodes and load the alert rules beside this file.
#
# metrics-listen is on loopback by default. Either run Prometheus (or an agent of it) on each
# node, or give metrics-listen an address of a network that only the monitoring reaches: there
# is no login, and queue names can be read there.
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
