# Three members, each with a volume of its own. Clients use http://kvorum:2379.
apiVersion: v1
kind: Service
metadata:
  name: kvorum
  labels: {app: kvorum}
spec:
  selector: {app: kvorum}
  ports:
    - {name: client, port: 2379}
---
# The names by which members find each other, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvorum-members
  labels: {app: kvorum}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: kvorum}
  ports:
    - {name: client, port: 2379}
    - {name: peer, port: 2380}
---
# Two of three go on; a drain waits until the third is back.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvorum
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: kvorum}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvorum
  labels: {app: kvorum}
spec:
  serviceName: kvorum-members
  replicas: 3
  # A new cluster begins with a majority of its members.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: kvorum}
  template:
    metadata:
      labels: {app: kvorum}
    spec:
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        fsGroup: 1000
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: kvorum}
      containers:
        - name: kvorum
          image: kvorum:latest
          imagePullPolicy: IfNotPresent
          args:
            - server
            - --name=$(POD)
            - --data-dir=/data/member
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD).kvorum-members:2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD).kvorum-members:2380
            - --initial-cluster=kvorum-0=http://kvorum-0.kvorum-members:2380,kvorum-1=http://kvorum-1.kvorum-members:2380,kvorum-2=http://kvorum-2.kvorum-members:2380
            - --auto-compaction-retention=1
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
          # The first start copies a database of etcd or etcdutl, which takes minutes if it is large.
          startupProbe:
            httpGet: {path: /version, port: client}
            periodSeconds: 5
            failureThreshold: 360
          readinessProbe:
            httpGet: {path: /readyz, port: client}
            periodSeconds: 5
          # No more than that the process answers: a member without a leader must not be killed.
          livenessProbe:
            httpGet: {path: /version, port: client}
            periodSeconds: 10
            failureThreshold: 6
          resources:
            requests: {cpu: 100m, memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 11Gi}  # five times the quota, and 1 GiB
