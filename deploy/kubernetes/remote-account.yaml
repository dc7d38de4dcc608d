# An account for a rota that runs outside of this cluster. The Secret has its token.
apiVersion: v1
kind: Namespace
metadata:
  name: rota
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: rota-remote, namespace: rota}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/service-account-token
metadata:
  name: rota-remote
  namespace: rota
  annotations: {kubernetes.io/service-account.name: rota-remote}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: rota-remote}
rules:
  - {apiGroups: [""], resources: [nodes, services], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
  - {apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list, watch]}
  - {apiGroups: [gateway.networking.k8s.io], resources: [gateways, listenersets, httproutes, grpcroutes, tlsroutes], verbs: [list, watch]}
  - {apiGroups: [externaldns.k8s.io], resources: [dnsendpoints], verbs: [list, watch]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [kube-proxy], verbs: [get]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  # If another controller gives the Services their addresses, remove this rule and the Role below.
  - {apiGroups: [""], resources: [services/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: rota-remote}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: rota-remote}
subjects:
  - {kind: ServiceAccount, name: rota-remote, namespace: rota}
---
# For the Lease that names who may write the status of Services. It is in a namespace with the name of that of rota's pod.
# If rota runs in no pod, move these two objects to the namespace default.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: rota-remote, namespace: rota}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create, get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: rota-remote, namespace: rota}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: rota-remote}
subjects:
  - {kind: ServiceAccount, name: rota-remote, namespace: rota}
