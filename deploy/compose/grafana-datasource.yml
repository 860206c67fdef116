# Connects Grafana to the Prometheus of the Compose profile `monitoring`.
apiVersion: 1
datasources:
  - name: Prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
