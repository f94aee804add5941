# deploy/render-manifests.sh makes this file from the chart.
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cask
  labels:
    app.kubernetes.io/instance: cask
    app.kubernetes.io/name: cask
spec:
  # Only one pod at a time may be evicted, so that at most one replica of a blob is unavailable.
  maxUnavailable: 1
  selector: { matchLabels: { app: cask } }
---
apiVersion: v1
kind: Service
metadata:
  # Headless: each pod has a DNS name, and the name of the service resolves to all pods. Not "cask": see enableServiceLinks.
  name: cask-nodes
  labels:
    app.kubernetes.io/instance: cask
    app.kubernetes.io/name: cask
spec:
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: cask }
  ports:
    - { name: http, port: 8080 }
    - { name: gossip-tcp, port: 7946, protocol: TCP }
    - { name: gossip-udp, port: 7946, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  # For clients: any ready node.
  name: cask-clients
  labels:
    app.kubernetes.io/instance: cask
    app.kubernetes.io/name: cask
spec:
  selector: { app: cask }
  ports:
    - { name: http, port: 80, targetPort: 8080 }
    - { name: s3, port: 9000 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cask
  labels:
    app.kubernetes.io/instance: cask
    app.kubernetes.io/name: cask
spec:
  serviceName: cask-nodes
  replicas: 4
  # A restarted node gets what it has missed, before the next one stops.
  minReadySeconds: 15
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: cask } }
  template:
    metadata:
      labels:
        app: cask
        app.kubernetes.io/instance: cask
        app.kubernetes.io/name: cask
    spec:
      # Kubernetes would set CASK_PORT=tcp://… for a service named "cask".
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 30
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app: cask
            topologyKey: kubernetes.io/hostname
      containers:
        - name: cask
          image: "cask"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
          # Without arguments, a MINIO_* variable would start `cask server`, which has other ports.
          args: [/app/dist/main.js]
          ports:
            - { name: http, containerPort: 8080 }
            - { containerPort: 9000 }
            - { containerPort: 7946, protocol: TCP }
            - { containerPort: 7946, protocol: UDP }
          env:
            - name: CASK_UUID # the name of the pod, which never changes
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: CASK_BASE_URL
              value: http://$(CASK_UUID).cask-nodes:8080
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: CASK_GOSSIP_ADVERTISE # the DNS name of a new pod may not resolve yet
              value: "[$(POD_IP)]:7946" # the brackets are for IPv6
            - name: CASK_ACCESS_KEYS_FILE
              value: "/run/secrets/cask/access-keys"
            - name: CASK_DISK_BACKEND_ROOT
              value: "/data/node"
            - name: CASK_NEIGHBORS
              value: "cask-nodes:7946"
            - name: CASK_REPLICATION
              value: "3"
            - name: CASK_S3_API_PORT
              value: "9000"
            - name: CASK_CLUSTER_SECRET_FILE
              value: /run/secrets/cask/cluster-secret
            - name: CASK_CLUSTER_SECRET_OLD_FILE # exists only while the secret is being changed
              value: /run/secrets/cask/cluster-secret-old
          # The service sends requests for a moment after the pod is told to stop.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          # A node with many files lists them before it responds. It is not restarted for 30 minutes.
          startupProbe:
            httpGet: { path: /healthz, port: 8080 }
            periodSeconds: 5
            failureThreshold: 360
          livenessProbe:
            httpGet: { path: /healthz, port: 8080 }
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: 8080 }
            periodSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: secrets, mountPath: /run/secrets/cask, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: cask }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 100Gi } }
