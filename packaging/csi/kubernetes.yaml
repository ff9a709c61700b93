# The cluster side of the paxfs CSI driver. Every node must run paxfs-csi.service; see paxfs-csi(8).
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: paxfs}
spec:
  attachRequired: false
  fsGroupPolicy: File # fsGroup applies with every access mode
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: paxfs}
provisioner: paxfs
allowVolumeExpansion: true
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: paxfs-csi, namespace: kube-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: paxfs-csi}
rules:
  - apiGroups: [""]
    resources: [persistentvolumes]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, update, patch]
  - apiGroups: [""]
    resources: [persistentvolumeclaims/status]
    verbs: [get, update, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [get, list, watch, create, update, patch]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses, csinodes, volumeattributesclasses]
    verbs: [get, list, watch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshots, volumesnapshotclasses]
    verbs: [get, list, watch]
  - apiGroups: [snapshot.storage.k8s.io]
    resources: [volumesnapshotcontents, volumesnapshotcontents/status]
    verbs: [get, list, watch, update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: paxfs-csi}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: paxfs-csi}
subjects: [{kind: ServiceAccount, name: paxfs-csi, namespace: kube-system}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: paxfs-csi, namespace: kube-system}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: paxfs-csi, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: paxfs-csi}
subjects: [{kind: ServiceAccount, name: paxfs-csi, namespace: kube-system}]
---
# The standard sidecars watch claims and snapshots, and call the driver of the node that they run on.
apiVersion: apps/v1
kind: Deployment
metadata: {name: paxfs-csi, namespace: kube-system}
spec:
  selector: {matchLabels: {app: paxfs-csi}}
  template:
    metadata: {labels: {app: paxfs-csi}}
    spec:
      serviceAccountName: paxfs-csi
      priorityClassName: system-cluster-critical
      nodeSelector: {kubernetes.io/os: linux}
      securityContext:
        runAsUser: 0 # only root can use the socket
        seLinuxOptions: {type: spc_t} # SELinux denies a confined container the sockets of the host
      volumes: [{name: socket, hostPath: {path: /run/paxfs-csi, type: Directory}}]
      containers:
        - name: provisioner
          image: registry.k8s.io/sig-storage/csi-provisioner:v5.3.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=60s]
          volumeMounts: [{name: socket, mountPath: /csi}]
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        - name: resizer
          image: registry.k8s.io/sig-storage/csi-resizer:v1.14.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=60s, --handle-volume-inuse-error=false]
          volumeMounts: [{name: socket, mountPath: /csi}]
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
        - name: snapshotter
          image: registry.k8s.io/sig-storage/csi-snapshotter:v8.3.0
          args: [--csi-address=/csi/csi.sock, --leader-election, --timeout=60s]
          volumeMounts: [{name: socket, mountPath: /csi}]
          resources: {requests: {cpu: 10m, memory: 32Mi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
