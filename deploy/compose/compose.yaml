# Three Holdfast nodes on one machine. docs/operations/containers.md is the guide to this file.
#
#   docker compose up --detach --wait                          the cluster
#   docker compose --profile monitoring up --detach --wait     the cluster with Prometheus and Grafana
#
# All ports are published on the loopback address only. RabbitMQ clients use amqps://ID:SECRET@localhost:5671.
name: holdfast

x-container: &container
  image: ${HOLDFAST_IMAGE:-localhost/holdfast:0.1.0}
  # if unpublished: pull
  # The service `setup` builds the image, so no registry is asked for it.
  pull_policy: never
  # end
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-node: &node
  <<: *container
  depends_on:
    setup: {condition: service_completed_successfully}
  restart: unless-stopped
  # Allows time for the leadership transfer, drain-secs and the final fsync.
  stop_grace_period: 60s
  # A node derives its memory budgets from this limit. Without it, each node would plan with all of the machine's memory.
  mem_limit: ${HOLDFAST_NODE_MEMORY:-2g}
  tmpfs: [/run/holdfast]

x-environment: &environment
  HOLDFAST_AUTO_INIT: "yes"
  HOLDFAST_CLUSTER_NAME: ${COMPOSE_PROJECT_NAME:-compose}
  HOLDFAST_INITIAL_CLUSTER: 1=node1:9453,2=node2:9453,3=node3:9453
  HOLDFAST_CLUSTER_TOKEN_FILE: /etc/holdfast/cluster-token
  HOLDFAST_INITIAL_ADMIN_KEY_FILE: /etc/holdfast/admin.key
  HOLDFAST_CLUSTER_CA: /etc/holdfast/cluster-ca.pem
  HOLDFAST_TLS_CERT: /etc/holdfast/server.pem
  HOLDFAST_TLS_KEY: /etc/holdfast/server.key

services:
  # Creates the certificates and secrets in the volume `setup` unless they exist, and copies the files that the nodes need
  # to the volume `secrets`. The private keys of the certificate authorities are not among those files.
  setup:
    <<: *container
    # if unpublished: build
    build:
      context: ../..
      dockerfile: deploy/container/Containerfile
    # end
    network_mode: none
    healthcheck: {disable: true}
    working_dir: /var/lib/holdfast
    command:
      - bash
      - -euc
      - |
        if [[ -n $${RENEW:-} ]]; then
            holdfastctl setup renew --dir cluster --no-install
        else
            holdfastctl setup create node1 node2 node3 --dir cluster --dns localhost,127.0.0.1 --no-host-check >/dev/null
        fi
        cd cluster
        cp --update cluster-token admin.key ca.pem cluster-ca.pem server.pem server.key node-?.pem node-?.key /etc/holdfast
    volumes: ["setup:/var/lib/holdfast", "secrets:/etc/holdfast"]

  node1:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_NODE_ID: "1"
      HOLDFAST_CLUSTER_CERT: /etc/holdfast/node-1.pem
      HOLDFAST_CLUSTER_KEY: /etc/holdfast/node-1.key
    volumes: ["data1:/var/lib/holdfast", "secrets:/etc/holdfast:ro"]
    ports: ["127.0.0.1:9443:9443", "127.0.0.1:9513:9513", "127.0.0.1:9523:9523", "127.0.0.1:5671:5671"]

  node2:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_NODE_ID: "2"
      HOLDFAST_CLUSTER_CERT: /etc/holdfast/node-2.pem
      HOLDFAST_CLUSTER_KEY: /etc/holdfast/node-2.key
    volumes: ["data2:/var/lib/holdfast", "secrets:/etc/holdfast:ro"]
    ports: ["127.0.0.1:9444:9443", "127.0.0.1:9514:9513", "127.0.0.1:9524:9523", "127.0.0.1:5681:5671"]

  node3:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_NODE_ID: "3"
      HOLDFAST_CLUSTER_CERT: /etc/holdfast/node-3.pem
      HOLDFAST_CLUSTER_KEY: /etc/holdfast/node-3.key
    volumes: ["data3:/var/lib/holdfast", "secrets:/etc/holdfast:ro"]
    ports: ["127.0.0.1:9445:9443", "127.0.0.1:9515:9513", "127.0.0.1:9525:9523", "127.0.0.1:5691:5671"]

  prometheus:
    profiles: [monitoring]
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/holdfast.rules.yml:/etc/prometheus/holdfast.rules.yml:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]

  grafana:
    profiles: [monitoring]
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    # Visitors can view the dashboard without signing in. Grafana has no account with a default password.
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_DISABLE_LOGIN_FORM: "true"
      GF_SECURITY_DISABLE_INITIAL_ADMIN_CREATION: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/holdfast.json
    volumes:
      - ./grafana-datasource.yml:/etc/grafana/provisioning/datasources/holdfast.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/holdfast.yml:ro
      - ../grafana/holdfast.json:/etc/grafana/dashboards/holdfast.json:ro
    ports: ["127.0.0.1:3000:3000"]

volumes:
  setup:
  secrets:
  data1:
  data2:
  data3:
  prometheus:
