# A relay in Kubernetes without Helm. "make chart" generates this file from charts/kafka-relay and helm_values.yaml.
# Replace the image and the addresses, and follow "Run it in Kubernetes" in doc/container.md. After a change of the
# relay's file, run "kubectl rollout restart statefulset shop-relay".
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop-relay
  labels:
    app.kubernetes.io/name: "shop-relay"
    app.kubernetes.io/instance: "shop-relay"
    app.kubernetes.io/part-of: transactional-kafka
data:
  relay.yaml: |
    kafka:
      bootstrap.servers: kafka.example:9093
      sasl.mechanism: SCRAM-SHA-512
      sasl.password:
        file: /secrets/shop-relay/kafka-password
      sasl.username: shop
      security.protocol: SASL_SSL
    metrics: 9187
    name: shop
    source:
      ca:
        file: /secrets/shop-relay/source-ca.pem
      include: public\..*
      password:
        file: /secrets/shop-relay/source-password
      url: postgresql://relay@db.example/shop?sslmode=verify-full
---
apiVersion: v1
kind: Service
metadata:
  name: shop-relay
  labels:
    app.kubernetes.io/name: "shop-relay"
    app.kubernetes.io/instance: "shop-relay"
    app.kubernetes.io/part-of: transactional-kafka
spec:
  clusterIP: None
  # The metrics matter most while the relay isn't ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "shop-relay"
  ports:
    - {name: metrics, port: 9187, targetPort: metrics}
---
# Unlike a Deployment, a StatefulSet starts a new pod only when the old one has ended. So it serves without a claim too.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop-relay
  labels:
    app.kubernetes.io/name: "shop-relay"
    app.kubernetes.io/instance: "shop-relay"
    app.kubernetes.io/part-of: transactional-kafka
spec:
  # A second replica would be no standby. It would take the slot away at the first one's next restart.
  replicas: 1
  # With the default policy, a corrected template doesn't replace a pod that has never become ready.
  podManagementPolicy: Parallel
  serviceName: shop-relay
  selector:
    matchLabels:
      app.kubernetes.io/name: "shop-relay"
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: shop-relay
        app.kubernetes.io/name: shop-relay
        app.kubernetes.io/part-of: transactional-kafka
      annotations:
        # Another value replaces the pod, which applies the changed file.
        checksum/config: "82a80a55ecdef3efcb09b92846a66847f884130ac89246fee10f8dff1fd35a47"
        prometheus.io/scrape: 'true'
        prometheus.io/port: '9187'
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      # 999 is the image's user postgres.
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: relay
          image: "registry.example/transactional-kafka:3.0"
          imagePullPolicy: IfNotPresent
          args:
            # The probes and the exporter use the server's socket, so the server needs no port.
            - -c
            - listen_addresses=
            - -c
            - "max_wal_size=4GB"
            - -c
            - "shared_buffers=256MB"
          env:
            # The volume's own folder belongs to root, so the server would refuse it.
            - {name: PGDATA, value: /var/lib/postgresql/data/relay}
            - {name: RELAY_CONFIG_FILE, value: /config/relay.yaml}
          ports:
            - {name: metrics, containerPort: 9187}
          startupProbe:
            exec:
              command: [pg_isready, -q]
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 360
          # A restart helps only if the server doesn't answer. The status 1 means that it recovers from a crash.
          livenessProbe:
            exec:
              command: [sh, -c, 'pg_isready -q || [ $? = 1 ]']
            periodSeconds: 20
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            exec:
              command: [kafka-relay, health]
            periodSeconds: 10
            timeoutSeconds: 30
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: "1"
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: config, mountPath: /config, readOnly: true}
            - {name: secret-0, mountPath: /secrets/shop-relay, readOnly: true}
            - {name: socket, mountPath: /run/postgresql}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: shop-relay}
        - name: secret-0
          secret: {secretName: "shop-relay", defaultMode: 0440}
        - {name: socket, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
