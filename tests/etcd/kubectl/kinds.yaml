# An object of each stable kind that is stored. All have the name `one`, unless their kind prescribes
# another. Controllers make the ReplicaSets, ControllerRevisions, EndpointSlices and events.
{ apiVersion: v1, kind: Namespace, metadata: { name: shop, labels: { 'on': 'yes' } } }
---
{ apiVersion: v1, kind: ServiceAccount, metadata: { name: one, namespace: shop }, automountServiceAccountToken: false }
---
{ apiVersion: v1, kind: ConfigMap, metadata: { name: one, namespace: shop }, data: { a: "two\n  lines\n", b: '010', c: "Grüße 😀\t", d: 'a: <b>' }, binaryData: { e: /w== } }
---
{ apiVersion: v1, kind: Secret, metadata: { name: one, namespace: shop }, stringData: { password: made-up, empty: '' } }
---
{ apiVersion: v1, kind: Secret, type: kubernetes.io/service-account-token, metadata: { name: token, namespace: shop, annotations: { kubernetes.io/service-account.name: one } } }
---
{ apiVersion: v1, kind: Service, metadata: { name: one, namespace: shop }, spec: { type: NodePort, selector: { app: a }, ports: [{ port: 80, targetPort: http }] } }
---
{ apiVersion: v1, kind: Service, metadata: { name: outside, namespace: shop }, spec: { clusterIP: None, ports: [{ port: 80 }] } }
---
{ apiVersion: v1, kind: Endpoints, metadata: { name: outside, namespace: shop }, subsets: [{ addresses: [{ ip: 192.0.2.1 }], ports: [{ port: 80 }] }] }
---
{ apiVersion: v1, kind: LimitRange, metadata: { name: one, namespace: shop }, spec: { limits: [{ type: Container, default: { cpu: 100m } }] } }
---
{ apiVersion: v1, kind: PersistentVolume, metadata: { name: one }, spec: { capacity: { storage: 1Gi }, accessModes: [ReadWriteOnce], hostPath: { path: /data } } }
---
{ apiVersion: v1, kind: PersistentVolumeClaim, metadata: { name: one, namespace: shop }, spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } } }
---
{ apiVersion: v1, kind: Node, metadata: { name: one }, spec: { unschedulable: true } }
---
{ apiVersion: v1, kind: Pod, metadata: { name: one, namespace: shop }, spec: { serviceAccountName: one, containers: [{ name: c, image: i }] } }
---
{ apiVersion: v1, kind: PodTemplate, metadata: { name: one, namespace: shop }, template: { spec: { containers: [{ name: c, image: i }] } } }
---
{ apiVersion: v1, kind: ReplicationController, metadata: { name: one, namespace: shop }, spec: { template: { metadata: { labels: { app: r } }, spec: { containers: [{ name: c, image: i }] } } } }
---
{ apiVersion: apps/v1, kind: Deployment, metadata: { name: one, namespace: shop }, spec: { replicas: 2, selector: { matchLabels: { app: a } }, template: { metadata: { labels: { app: a } }, spec: { containers: [{ name: c, image: i }] } } } }
---
{ apiVersion: apps/v1, kind: StatefulSet, metadata: { name: one, namespace: shop }, spec: { selector: { matchLabels: { app: s } }, template: { metadata: { labels: { app: s } }, spec: { containers: [{ name: c, image: i }] } } } }
---
{ apiVersion: apps/v1, kind: DaemonSet, metadata: { name: one, namespace: shop }, spec: { selector: { matchLabels: { app: d } }, template: { metadata: { labels: { app: d } }, spec: { nodeSelector: { a: b }, containers: [{ name: c, image: i }] } } } }
---
{ apiVersion: batch/v1, kind: Job, metadata: { name: one, namespace: shop }, spec: { template: { spec: { restartPolicy: Never, containers: [{ name: c, image: i }] } } } }
---
{ apiVersion: batch/v1, kind: CronJob, metadata: { name: one, namespace: shop }, spec: { schedule: '* * * * *', suspend: true, jobTemplate: { spec: { template: { spec: { restartPolicy: Never, containers: [{ name: c, image: i }] } } } } } }
---
{ apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: { name: one, namespace: shop }, spec: { maxReplicas: 3, scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: one } } }
---
{ apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: { name: one, namespace: shop }, spec: { minAvailable: 50%, selector: { matchLabels: { app: a } } } }
---
{ apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: { name: one, namespace: default }, spec: { renewTime: '2026-01-02T03:04:05.000006Z' } }
---
{ apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: { name: one, namespace: shop }, spec: { defaultBackend: { service: { name: one, port: { number: 80 } } } } }
---
{ apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: { name: one }, spec: { controller: example.com/c } }
---
{ apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: { name: one, namespace: shop }, spec: { podSelector: {}, ingress: [{}] } }
---
{ apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: { name: one }, spec: { cidrs: [10.0.0.0/25] } }
---
{ apiVersion: networking.k8s.io/v1, kind: IPAddress, metadata: { name: 192.0.2.7 }, spec: { parentRef: { resource: things, name: one } } }
---
{ apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: { name: one, namespace: shop }, rules: [{ apiGroups: [''], resources: ['*'], verbs: [get] }] }
---
{ apiVersion: rbac.authorization.k8s.io/v1, kind: RoleBinding, metadata: { name: one, namespace: shop }, roleRef: { kind: Role, name: one, apiGroup: rbac.authorization.k8s.io } }
---
{ apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: { name: one } }
---
{ apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: { name: one }, roleRef: { kind: ClusterRole, name: one, apiGroup: rbac.authorization.k8s.io } }
---
{ apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: { name: one }, value: -5 }
---
{ apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: { name: one }, handler: h }
---
{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: one }, provisioner: example.com/p }
---
{ apiVersion: storage.k8s.io/v1, kind: CSIDriver, metadata: { name: one }, spec: {} }
---
{ apiVersion: storage.k8s.io/v1, kind: CSINode, metadata: { name: one }, spec: { drivers: [{ name: one, nodeID: a }] } }
---
{ apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, metadata: { name: one, namespace: shop }, storageClassName: one, capacity: 1Ti }
---
{ apiVersion: storage.k8s.io/v1, kind: VolumeAttachment, metadata: { name: one }, spec: { attacher: one, nodeName: one, source: { persistentVolumeName: other } } }
---
{ apiVersion: storage.k8s.io/v1, kind: VolumeAttributesClass, metadata: { name: one }, driverName: one, parameters: { a: b } }
---
{ apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: { name: one }, spec: {} }
---
{ apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: { name: one, namespace: shop }, spec: { devices: { requests: [{ name: a, exactly: { deviceClassName: one } }] } } }
---
{ apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: { name: one, namespace: shop }, spec: { spec: { devices: { config: [{ opaque: { driver: example.com, parameters: { a: [1.5] } } }] } } } }
---
{ apiVersion: resource.k8s.io/v1, kind: ResourceSlice, metadata: { name: one }, spec: { driver: example.com, allNodes: true, devices: [{ name: a }], pool: { name: p, generation: 0, resourceSliceCount: 1 } } }
---
{ apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: PriorityLevelConfiguration, metadata: { name: one }, spec: { type: Limited, limited: { limitResponse: { type: Reject } } } }
---
{ apiVersion: flowcontrol.apiserver.k8s.io/v1, kind: FlowSchema, metadata: { name: one }, spec: { priorityLevelConfiguration: { name: one } } }
---
{ apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: { name: one }, webhooks: [{ name: a.example.com, sideEffects: None, admissionReviewVersions: [v1], clientConfig: { service: { name: one, namespace: shop } } }] }
---
{ apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: { name: one } }
---
{ apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: { name: one }, spec: { validations: [{ expression: 1 < 2 && true }], matchConstraints: { resourceRules: [{ apiGroups: [none.example.com], apiVersions: ['*'], operations: [CREATE], resources: [things] }] } } }
---
{ apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicyBinding, metadata: { name: one }, spec: { policyName: one, validationActions: [Warn] } }
---
{ apiVersion: certificates.k8s.io/v1, kind: CertificateSigningRequest, metadata: { name: one }, spec: { signerName: example.com/s, usages: [client auth], request: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURSBSRVFVRVNULS0tLS0KTUlHTk1FRUNBUUF3RGpFTU1Bb0dBMVVFQXd3RGIyNWxNQ293QlFZREsyVndBeUVBajAzQ29OeGhWalU0YnJjRwpXL2F5L2JMTVJQQVI2UmtsMGpWN0FrZTArc3lnQURBRkJnTXJaWEFEUVFBUHk5MkxrUUtqdXpDMmhPQTBWR1Z0CkhLOVJSekVHYzA3SWs0TzU0cTRCOTZ2YVQ5WHB5aUxlN2EyRmtHTGtuVFdYN01WbzF6Rm5udlA2eHY4RkpxOFAKLS0tLS1FTkQgQ0VSVElGSUNBVEUgUkVRVUVTVC0tLS0tCg== } }
---
{ apiVersion: apiregistration.k8s.io/v1, kind: APIService, metadata: { name: v1.local.example.com }, spec: { group: local.example.com, version: v1, groupPriorityMinimum: 100, versionPriority: 1 } }
---
{ apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: { name: widgets.example.com }, spec: { group: example.com, scope: Namespaced, names: { kind: Widget, plural: widgets }, versions: [{ name: v1, served: true, storage: true, subresources: { status: {} }, additionalPrinterColumns: [{ name: Size, type: integer, jsonPath: .spec.size }], schema: { openAPIV3Schema: { type: object, x-kubernetes-preserve-unknown-fields: true } } }] } }
---
{ apiVersion: v1, kind: ResourceQuota, metadata: { name: one, namespace: shop }, spec: { hard: { services.loadbalancers: '1' } } }
