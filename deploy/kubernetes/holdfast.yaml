# A three-node Holdfast cluster as a StatefulSet. Read README.md in this directory before you create a cluster.
# Pod holdfast-0 is node 1, holdfast-1 is node 2, holdfast-2 is node 3.
apiVersion: v1
kind: ConfigMap
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
data:
  # The init container replaces @ID@ with the node id and @POD@ with the pod name.
  holdfast.conf: |
    node-id = @ID@
    cluster-token = change-me
    initial-cluster = 1=holdfast-0.holdfast-nodes:9453
    initial-cluster = 2=holdfast-1.holdfast-nodes:9453
    initial-cluster = 3=holdfast-2.holdfast-nodes:9453
    data-dir = /var/lib/holdfast/data
    cluster-listen = :9453
    cluster-ca = /etc/holdfast/cluster/ca.pem
    cluster-cert = /etc/holdfast/cluster/node@ID@.pem
    cluster-key = /etc/holdfast/cluster/node@ID@.key
    websocket-listen = 0.0.0.0:9443
    tls-cert = /etc/holdfast/client/tls.crt
    tls-key = /etc/holdfast/client/tls.key
    queue-domain = q.example.net
    drain-secs = 15
    metrics-listen = 0.0.0.0:9463
    control-socket = /run/holdfast/control.sock
    log-format = json
---
# The DNS names for peer connections. They include pods that are not ready, because a node needs its peers to become
# ready.
apiVersion: v1
kind: Service
metadata:
  name: holdfast-nodes
  labels: {app.kubernetes.io/name: holdfast}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: clients, port: 9443, targetPort: clients}
    - {name: cluster, port: 9453, targetPort: cluster}
    - {name: ops, port: 9463, targetPort: ops}
---
# The service for clients, which can use any ready node. For external clients, use a LoadBalancer with TLS passthrough.
apiVersion: v1
kind: Service
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: holdfast}
  ports:
    - {name: clients, port: 443, targetPort: clients}
---
# Only one pod may be evicted at a time, because a quorum needs two of the three nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  serviceName: holdfast-nodes
  replicas: 3
  # Start all pods together, because a node becomes ready only when there is a quorum.
  podManagementPolicy: Parallel
  # A rolling update continues when the updated pod has been ready for minReadySeconds.
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  template:
    metadata:
      labels: {app.kubernetes.io/name: holdfast}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Allows time for preStop, the leadership transfer, drain-secs and the final fsync.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Each pod needs its own machine. Otherwise one machine failure could remove the quorum.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: holdfast}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: holdfast}
      initContainers:
        # Writes the node's configuration. Initializes the data directory only while holdfast-new-cluster exists. At any
        # other time an empty volume means a lost disk, and a node that has lost its votes must not start.
        - name: prepare
          image: holdfast:0.1.0
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          command:
            - bash
            - -euc
            - |
              mkdir -p -m 0750 /run/holdfast
              sed -e "s/@ID@/$((${POD##*-} + 1))/g" -e "s/@POD@/$POD/g" /etc/holdfast/template/holdfast.conf \
                  >/run/holdfast/holdfast.conf
              if [[ ! -e /var/lib/holdfast/data && -e /etc/holdfast/new-cluster/confirm ]]; then
                  holdfastctl data init --config /run/holdfast/holdfast.conf
              fi
          securityContext: &locked
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 64Mi}
          volumeMounts:
            - {name: run, mountPath: /run}
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: template, mountPath: /etc/holdfast/template, readOnly: true}
            - {name: new-cluster, mountPath: /etc/holdfast/new-cluster, readOnly: true}
      containers:
        - name: holdfastd
          image: holdfast:0.1.0
          args: [--config, /run/holdfast/holdfast.conf]
          ports:
            - {name: clients, containerPort: 9443}
            - {name: cluster, containerPort: 9453}
            - {name: ops, containerPort: 9463}
          # Allows up to ten minutes to load a large log and snapshot. The liveness probe starts afterwards.
          startupProbe:
            httpGet: {path: /startupz, port: ops}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /livez, port: ops}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 3
          readinessProbe:
            httpGet: {path: /readyz, port: ops}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                # A leader first transfers leadership. The sleep gives the services time to remove this pod. SIGTERM
                # then drains the clients over drain-secs.
                command:
                  - bash
                  - -c
                  - |
                    id=$((${HOSTNAME##*-} + 1))
                    if [[ $(holdfastctl --timeout 2 cluster leader) == "$id" ]]; then
                        holdfastctl --timeout 5 cluster step-down
                    fi
                    sleep 5
          securityContext: *locked
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 4Gi}
          volumeMounts:
            - {name: run, mountPath: /run}
            - {name: data, mountPath: /var/lib/holdfast}
            - {name: cluster, mountPath: /etc/holdfast/cluster, readOnly: true}
            - {name: client, mountPath: /etc/holdfast/client, readOnly: true}
      volumes:
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: template
          configMap: {name: holdfast}
        - name: new-cluster
          configMap: {name: holdfast-new-cluster, optional: true}
        - name: cluster
          secret: {secretName: holdfast-cluster, defaultMode: 0440}
        - name: client
          secret: {secretName: holdfast-client, defaultMode: 0440}
  # Volumes are retained when pods or the StatefulSet are deleted. This is also the default.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests: {storage: 20Gi}
---
# Only Holdfast pods can reach the cluster port, and only labelled pods can reach the metrics port. The kubelet's probes
# are always allowed.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: holdfast}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: clients}
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: holdfast}
      ports:
        - {port: cluster}
    - from:
        - podSelector:
            matchLabels: {holdfast-metrics: reader}
          namespaceSelector: {}
      ports:
        - {port: ops}
