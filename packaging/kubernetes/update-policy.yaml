# Holds a rolling update while its next step would cost the quorum. It covers the chart and
# statefulset.yaml in all namespaces, and needs Kubernetes 1.30. See docs/guides/helm.md.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: etch-updates
spec:
  # An error here must not block the pods of other applications.
  failurePolicy: Ignore
  # Unlike a list of pods, the StatefulSet's status also counts a pod that is about to be created again.
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [DELETE]}
    objectSelector:
      matchExpressions: [{key: statefulset.kubernetes.io/pod-name, operator: Exists}]
  matchConditions:
    # Recoveries delete pods by hand, and uninstalling deletes all of them.
    - name: by-the-controller
      expression: request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
    - name: own-statefulset
      expression: oldObject.metadata.ownerReferences.exists(owner, owner.uid == params.metadata.uid)
    # Only etch has this flag. A label would miss the pods that run already.
    - name: member
      expression: >-
        oldObject.spec.containers.exists(container,
          '--initial-cluster-state=auto' in container.?command.orValue([]) + container.?args.orValue([]))
    # Replacing a broken pod is how an update repairs it.
    - name: ready
      expression: oldObject.status.?conditions.orValue([]).exists(it, it.type == 'Ready' && it.status == 'True')
  variables:
    - name: ready
      expression: params.status.?readyReplicas.orValue(0)
  validations:
    # A cluster of one or two can never restart a member without losing the quorum.
    - expression: variables.ready >= params.spec.replicas || variables.ready - 1 > params.spec.replicas / 2
      message: the quorum needs this member until the others are ready. To update one that is not ready, delete its pod
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: etch-updates
spec:
  policyName: etch-updates
  validationActions: [Deny]
  # All StatefulSets in the pod's namespace.
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
