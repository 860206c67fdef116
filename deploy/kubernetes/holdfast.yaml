# Three nodes of Holdfast as a StatefulSet: see README.md beside this file, first of all for how a cluster is begun.
# Pod holdfast-0 is node 1, holdfast-1 is node 2, holdfast-2 is node 3.
apiVersion: v1
kind: ConfigMap
metadata:
  name: holdfast
  labels: {app.kubernetes.io/name: holdfast}
data:
  # @ID@ becomes the node's number and @POD@ the pod's name, by the init container.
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
# The nodes' names, for each other. A node must be found before it is ready, else none would ever be.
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
# Clients: any ready node will do. For clients outside make it a LoadBalancer that passes TLS on as it is.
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
# Drains of machines take one node at a time: two of three are a majority.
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
  # All at once: a node is ready only when there is a majority.
  podManagementPolicy: Parallel
  # Updates go on with the next node when this one has been ready for so long.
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
      # preStop, the hand-over, drain-secs and the last sync.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Never two nodes on one machine: it would take a majority with it.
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
        # Writes the node's configuration, and makes its data directory only while holdfast-new-cluster exists: an
        # empty volume at any other time is a lost disk, and a node that forgot its vote must not start.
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
          # Reading a large log and snapshot takes its time: up to ten minutes here. From then on /livez counts.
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
                # A leader hands over first, so that its clients find another node by themselves; the pause is for the
                # services to forget this pod. TERM then lets the other clients go, over drain-secs.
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
  # What is left when pods or the set are deleted, which is the default, said aloud.
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOncePod]
        resources:
          requests: {storage: 20Gi}
---
# Only nodes reach the cluster port, and only those with the label the ops port; the kubelet's probes always do.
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
