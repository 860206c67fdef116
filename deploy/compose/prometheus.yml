# The Prometheus configuration of the Compose profile `monitoring`.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - holdfast.rules.yml

scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ["node1:9463", "node2:9463", "node3:9463"]
