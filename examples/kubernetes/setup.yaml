# What the kubernetes drivers need in a cluster: the kind Instance, a namespace, and an account with their rights.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: instances.instarhq.github.io}
spec:
  group: instarhq.github.io
  scope: Namespaced
  names: {kind: Instance, plural: instances}
  versions:
    - name: v1
      served: true
      storage: true
      subresources: # disruption budgets count the replicas of a Pod's owner
        scale: {specReplicasPath: .spec.replicas, statusReplicasPath: .status.replicas}
      schema:
        openAPIV3Schema:
          description: An instance of instar. It owns one Pod.
          type: object
          properties:
            spec:
              type: object
              x-kubernetes-preserve-unknown-fields: true
              properties:
                replicas: {type: integer, minimum: 1, maximum: 1, default: 1}
---
apiVersion: v1
kind: Namespace
metadata: {name: instar}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: instar, namespace: instar}
---
# The rights in a target's namespace. Each namespace needs a RoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: instar}
rules:
  # compute
  - {apiGroups: [instarhq.github.io], resources: [instances], verbs: [get, list, watch, create, update, delete]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, create, delete]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, create, deletecollection]}
  - {apiGroups: [""], resources: [pods/log, serviceaccounts, resourcequotas, events], verbs: [get, list]}
  - {apiGroups: [metrics.k8s.io], resources: [pods], verbs: [list]}
  # traffic
  - {apiGroups: [""], resources: [configmaps, services], verbs: [get, list, create, update, delete]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, create, update, delete]}
  - {apiGroups: [gateway.networking.k8s.io], resources: [httproutes], verbs: [get, list, create, update, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: instar, namespace: instar}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: instar}
subjects: [{kind: ServiceAccount, name: instar, namespace: instar}]
---
# Optional: with this right, instar moves its Pods off cordoned nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: instar-nodes}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: instar-nodes}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: instar-nodes}
subjects: [{kind: ServiceAccount, name: instar, namespace: instar}]
