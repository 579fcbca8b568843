---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: redisgroups.redfleet.io
spec:
  group: redfleet.io
  names:
    kind: RedisGroup
    listKind: RedisGroupList
    plural: redisgroups
    singular: redisgroup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.master
      name: Master
      type: string
    - jsonPath: .status.members
      name: Members
      type: integer
    - jsonPath: .status.health
      name: Health
      type: string
    - jsonPath: .status.conditions[?(@.type=="Progressing")].reason
      name: Spec
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Progressing")].message
      name: Progress
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: RedisGroup is a highly available Sentinel group or Redis Cluster.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: Spec is the desired state of the group.
            properties:
              announceZone:
                description: Sets each server's availability-zone to the zone of its
                  node, if the engine has that directive.
                type: boolean
              backup:
                description: Scheduled backups.
                properties:
                  credentialsSecret:
                    description: Name of a Secret whose key credentials has the format
                      of ~/.aws/credentials.
                    type: string
                  keep:
                    default: 7
                    description: Number of backups to retain.
                    minimum: 1
                    type: integer
                  keepFor:
                    description: Also retains every backup younger than this, such
                      as 30d.
                    pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                    type: string
                  log:
                    description: Archives every write, for point-in-time recovery.
                    type: boolean
                  role:
                    description: Uses the role of the ServiceAccount NAME-redfleet-backup,
                      or else of the node, instead of a Secret.
                    type: boolean
                  schedule:
                    default: 0 3 * * *
                    description: Schedule in cron format.
                    type: string
                  url:
                    description: |-
                      Location, as s3://bucket/prefix, optionally with ?region=NAME or ?endpoint=URL. Each namespace has a
                      directory under it.
                    pattern: ^s3://.+
                    type: string
                required:
                - url
                type: object
                x-kubernetes-validations:
                - message: set either credentialsSecret or role
                  rule: has(self.credentialsSecret) != (has(self.role) && self.role)
              certificates:
                description: Certificates of the proxies and their clients. Requires
                  tls. A change replaces the proxies.
                properties:
                  clientAuth:
                    description: Whether clients need the certificate in the Secret
                      NAME-tls in addition to a password. Required by default.
                    enum:
                    - Required
                    - Optional
                    type: string
                  names:
                    description: Additional host names, wildcard names and IP addresses
                      in the certificates that redfleet issues.
                    items:
                      type: string
                    type: array
                  secretName:
                    description: Name of a Secret with tls.crt and tls.key, such as
                      one of cert-manager, which the proxies present instead.
                    type: string
                  selectBy:
                    description: |-
                      Which clients get the certificate of secretName. With Port, those of the Service NAME-external. With ServerName,
                      the default, all that ask for one of its names, or for none.
                    enum:
                    - ServerName
                    - Port
                    type: string
                type: object
              config:
                additionalProperties:
                  x-kubernetes-preserve-unknown-fields: true
                description: Directives of redis.conf. A list repeats the directive.
                type: object
              deletionPolicy:
                default: Retain
                description: What happens to the volumes, the key and the records
                  when the resource is deleted.
                enum:
                - Retain
                - Delete
                type: string
              downAfter:
                description: Time after which an unresponsive master is replaced,
                  5s by default.
                pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                type: string
              durability:
                description: |-
                  Guarantee for acknowledged writes. Without it, an existing group keeps its level, and a new one is synchronous if
                  its other fields allow that, and otherwise fast.
                enum:
                - fast
                - bounded
                - acknowledged
                - synchronous
                type: string
              engine:
                default: redis
                description: Engine in the image. Cannot be changed once the group
                  has served.
                enum:
                - redis
                - valkey
                type: string
              external:
                description: |-
                  Service NAME-external, for clients outside the cluster. It needs tls on, sourceRanges or allowPlaintext. A new
                  address replaces the proxies.
                properties:
                  allowPlaintext:
                    description: Allows the Service although tls is not on and no
                      sourceRanges restrict it.
                    type: boolean
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Service, such as those that configure
                      the load balancer.
                    type: object
                  host:
                    description: Host name or IP address to which clients connect,
                      by default that of the load balancer. A NodePort requires it.
                    minLength: 1
                    type: string
                  loadBalancerClass:
                    description: Implementation of the load balancer, instead of the
                      default one. To change it, delete the Service.
                    type: string
                  nodePort:
                    description: Node port for the master, instead of a random one.
                    format: int32
                    type: integer
                  readNodePort:
                    description: Node port for replicas, instead of a random one.
                    format: int32
                    type: integer
                  sourceRanges:
                    description: Networks, in CIDR notation, from which the load balancer
                      accepts clients.
                    items:
                      type: string
                    type: array
                  type:
                    default: LoadBalancer
                    description: Type of the Service.
                    enum:
                    - LoadBalancer
                    - NodePort
                    type: string
                type: object
                x-kubernetes-validations:
                - message: 'a NodePort needs host: the name or address of a node,
                    as clients reach it'
                  rule: self.type != 'NodePort' || has(self.host)
                - message: 'sourceRanges and loadBalancerClass need type: LoadBalancer'
                  rule: self.type == 'LoadBalancer' || !has(self.sourceRanges) &&
                    !has(self.loadBalancerClass)
              hibernate:
                description: Saves the data and stops all pods, until it is false
                  again.
                type: boolean
              image:
                description: Image of the engine, such as redis:8.0. A change replaces
                  the pods one at a time.
                minLength: 1
                type: string
              inheritedMetadata:
                description: Labels and annotations for every object of the group.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations.
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels, other than those that the operator sets.
                    type: object
                type: object
              init:
                description: Data that a new group starts with.
                properties:
                  import:
                    description: Copies a running Redis, which then rejects writes.
                    properties:
                      from:
                        description: Source, as redis://HOST:PORT or redis://SENTINEL:PORT/MASTER-NAME.
                        pattern: ^rediss?://[^@]*$
                        type: string
                      passwordSecret:
                        description: Password of the source.
                        properties:
                          key:
                            default: password
                            description: Key in the Secret.
                            type: string
                          name:
                            description: Name of the Secret.
                            type: string
                        required:
                        - name
                        type: object
                    required:
                    - from
                    type: object
                  restore:
                    description: Restores a backup, by default the newest with all
                      of its log.
                    properties:
                      backup:
                        description: ID of the backup, or a prefix of it. Quote the
                          value.
                        type: string
                      credentialsSecret:
                        description: Name of a Secret whose key credentials has the
                          format of ~/.aws/credentials.
                        type: string
                      namespace:
                        description: Namespace of the RedisGroup that was backed up,
                          if it differs.
                        pattern: ^[a-z0-9][-a-z0-9]*$
                        type: string
                      of:
                        description: Name of the RedisGroup that was backed up, if
                          it differs. Its key Secret must exist in this namespace.
                        type: string
                      role:
                        description: Uses the role of the ServiceAccount NAME-redfleet-backup,
                          or else of the node, instead of a Secret.
                        type: boolean
                      time:
                        description: Restores all writes before this second, such
                          as 2026-12-26T12:03:17Z. The source needed backup.log at
                          that time.
                        format: date-time
                        type: string
                      url:
                        description: |-
                          Location, as s3://bucket/prefix, optionally with ?region=NAME or ?endpoint=URL. Each namespace has a
                          directory under it.
                        pattern: ^s3://.+
                        type: string
                    required:
                    - url
                    type: object
                    x-kubernetes-validations:
                    - message: set either credentialsSecret or role
                      rule: has(self.credentialsSecret) != (has(self.role) && self.role)
                type: object
                x-kubernetes-validations:
                - message: set either restore or import
                  rule: has(self.restore) != has(self.__import__)
              jobs:
                description: Settings of the pods for backup and init.
                properties:
                  deadline:
                    description: Time after which an unfinished Job fails, 6h by default.
                      For init, it limits each attempt.
                    pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                    type: string
                  resources:
                    description: CPU and memory of each pod. By default those of a
                      member, with a memory limit that is 512Mi higher.
                    properties:
                      claims:
                        description: |-
                          Claims lists the names of resources, defined in spec.resourceClaims,
                          that are used by this container.

                          This field depends on the
                          DynamicResourceAllocation feature gate.

                          This field is immutable. It can only be set for containers.
                        items:
                          description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                          properties:
                            name:
                              description: |-
                                Name must match the name of one entry in pod.spec.resourceClaims of
                                the Pod where this field is used. It makes that resource available
                                inside a container.
                              type: string
                            request:
                              description: |-
                                Request is the name chosen for a request in the referenced claim.
                                If empty, everything from the claim is made available, otherwise
                                only the result of this request.
                              type: string
                          required:
                          - name
                          type: object
                        type: array
                        x-kubernetes-list-map-keys:
                        - name
                        x-kubernetes-list-type: map
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: |-
                          Limits describes the maximum amount of compute resources allowed.
                          More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        description: |-
                          Requests describes the minimum amount of compute resources required.
                          If Requests is omitted for a container, it defaults to Limits if that is explicitly specified,
                          otherwise to an implementation-defined value. Requests cannot exceed Limits.
                          More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                        type: object
                    type: object
                type: object
              lostAfter:
                description: 'Time after which a silent node counts as lost: the spec''s
                  lost_after.'
                pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                type: string
              maxLag:
                description: 'Time for which an isolated master accepts writes: the
                  spec''s max_lag.'
                pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                type: string
              members:
                description: Number of servers in a Sentinel group, 3 by default.
                  It cannot be reduced below 3.
                maximum: 9
                minimum: 1
                type: integer
              modules:
                description: |-
                  Modules in the image, such as rejson, each optionally followed by its arguments. A change replaces the pods one
                  at a time.
                items:
                  type: string
                type: array
              onCrash:
                description: Response to a crash of the master's process, failover
                  by default.
                enum:
                - failover
                - restart
                type: string
              onIsolation:
                description: Response of a master that is cut off from its group,
                  pause by default. Caches never pause.
                enum:
                - pause
                - continue
                type: string
              onReplicaError:
                description: Response of a synchronous group's replica to a write
                  that it cannot run, exit by default.
                enum:
                - exit
                - resync
                type: string
              onSlowDisk:
                description: Response of a synchronous group to a master whose disk
                  is much slower than a replica's, failover by default.
                enum:
                - failover
                - stay
                type: string
              passwordGrace:
                default: 24h
                description: Time for which the old password stays valid in a rotation.
                pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                type: string
              passwordSecret:
                description: Your own password, instead of a generated one. A new
                  value starts a rotation.
                properties:
                  key:
                    default: password
                    description: Key in the Secret.
                    type: string
                  name:
                    description: Name of the Secret.
                    type: string
                required:
                - name
                type: object
              podTemplate:
                description: |-
                  Strategic merge patch for the pod template of the members, whose container is named redis. A change replaces
                  the pods one at a time.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              preferLocalReads:
                description: Makes the read port of each proxy prefer servers in the
                  proxy's zone. A change replaces the proxies.
                type: boolean
              preferredMaster:
                description: Where the master of a Sentinel group belongs. It returns
                  there in a switchover.
                properties:
                  members:
                    description: Members that should run the master, such as shop-0.
                      Use either this or zone.
                    items:
                      type: string
                    minItems: 1
                    type: array
                    x-kubernetes-list-type: set
                  returnAfter:
                    description: Time for which a master stays elsewhere, 5m by default
                      and at least 5s. Each return that does not last doubles it.
                    pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                    type: string
                  zone:
                    description: Zone whose members should run the master, as in the
                      label topology.kubernetes.io/zone of their nodes.
                    minLength: 1
                    type: string
                type: object
                x-kubernetes-validations:
                - message: set either members or zone
                  rule: has(self.members) != has(self.zone)
              proxies:
                default: 2
                description: Number of proxies behind the group's Service.
                format: int32
                maximum: 100
                minimum: 1
                type: integer
              proxyResources:
                description: CPU and memory of each proxy, by default requests of
                  10m and 32Mi.
                properties:
                  claims:
                    description: |-
                      Claims lists the names of resources, defined in spec.resourceClaims,
                      that are used by this container.

                      This field depends on the
                      DynamicResourceAllocation feature gate.

                      This field is immutable. It can only be set for containers.
                    items:
                      description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                      properties:
                        name:
                          description: |-
                            Name must match the name of one entry in pod.spec.resourceClaims of
                            the Pod where this field is used. It makes that resource available
                            inside a container.
                          type: string
                        request:
                          description: |-
                            Request is the name chosen for a request in the referenced claim.
                            If empty, everything from the claim is made available, otherwise
                            only the result of this request.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  limits:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Limits describes the maximum amount of compute resources allowed.
                      More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                    type: object
                  requests:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Requests describes the minimum amount of compute resources required.
                      If Requests is omitted for a container, it defaults to Limits if that is explicitly specified,
                      otherwise to an implementation-defined value. Requests cannot exceed Limits.
                      More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                    type: object
                type: object
              proxyTemplate:
                description: Strategic merge patch for the pod template of the proxies,
                  whose container is named proxy.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                description: Number of replicas of each shard, 1 by default.
                maximum: 3
                minimum: 1
                type: integer
              requireSeparateNodes:
                description: Never schedules two members on one node. A change replaces
                  the pods one at a time.
                type: boolean
              resources:
                description: CPU and memory of each member. A change replaces the
                  pods one at a time.
                properties:
                  claims:
                    description: |-
                      Claims lists the names of resources, defined in spec.resourceClaims,
                      that are used by this container.

                      This field depends on the
                      DynamicResourceAllocation feature gate.

                      This field is immutable. It can only be set for containers.
                    items:
                      description: ResourceClaim references one entry in PodSpec.ResourceClaims.
                      properties:
                        name:
                          description: |-
                            Name must match the name of one entry in pod.spec.resourceClaims of
                            the Pod where this field is used. It makes that resource available
                            inside a container.
                          type: string
                        request:
                          description: |-
                            Request is the name chosen for a request in the referenced claim.
                            If empty, everything from the claim is made available, otherwise
                            only the result of this request.
                          type: string
                      required:
                      - name
                      type: object
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  limits:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Limits describes the maximum amount of compute resources allowed.
                      More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                    type: object
                  requests:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    description: |-
                      Requests describes the minimum amount of compute resources required.
                      If Requests is omitted for a container, it defaults to Limits if that is explicitly specified,
                      otherwise to an implementation-defined value. Requests cannot exceed Limits.
                      More info: https://kubernetes.io/docs/concepts/configuration/manage-resources-containers/
                    type: object
                type: object
              securityContext:
                description: |-
                  Security context of all pods, instead of the user and group 999. With {}, OpenShift assigns them. A change
                  replaces the pods one at a time.
                properties:
                  appArmorProfile:
                    description: |-
                      appArmorProfile is the AppArmor options to use by the containers in this pod.
                      Note that this field cannot be set when spec.os.name is windows.
                    properties:
                      localhostProfile:
                        description: |-
                          localhostProfile indicates a profile loaded on the node that should be used.
                          The profile must be preconfigured on the node to work.
                          Must match the loaded name of the profile.
                          Must be set if and only if type is "Localhost".
                        type: string
                      type:
                        description: |-
                          type indicates which kind of AppArmor profile will be applied.
                          Valid options are:
                            Localhost - a profile pre-loaded on the node.
                            RuntimeDefault - the container runtime's default profile.
                            Unconfined - no AppArmor enforcement.
                        type: string
                    required:
                    - type
                    type: object
                  fsGroup:
                    description: |-
                      A special supplemental group that applies to all containers in a pod.
                      Some volume types allow the Kubelet to change the ownership of that volume
                      to be owned by the pod:

                      1. The owning GID will be the FSGroup
                      2. The setgid bit is set (new files created in the volume will be owned by FSGroup)
                      3. The permission bits are OR'd with rw-rw----

                      If unset, the Kubelet will not modify the ownership and permissions of any volume.
                      Note that this field cannot be set when spec.os.name is windows.
                    format: int64
                    type: integer
                  fsGroupChangePolicy:
                    description: |-
                      fsGroupChangePolicy defines behavior of changing ownership and permission of the volume
                      before being exposed inside Pod. This field will only apply to
                      volume types which support fsGroup based ownership(and permissions).
                      It will have no effect on ephemeral volume types such as: secret, configmaps
                      and emptydir.
                      Valid values are "OnRootMismatch" and "Always". If not specified, "Always" is used.
                      Note that this field cannot be set when spec.os.name is windows.
                    type: string
                  runAsGroup:
                    description: |-
                      The GID to run the entrypoint of the container process.
                      Uses runtime default if unset.
                      May also be set in SecurityContext.  If set in both SecurityContext and
                      PodSecurityContext, the value specified in SecurityContext takes precedence
                      for that container.
                      Note that this field cannot be set when spec.os.name is windows.
                    format: int64
                    type: integer
                  runAsNonRoot:
                    description: |-
                      Indicates that the container must run as a non-root user.
                      If true, the Kubelet will validate the image at runtime to ensure that it
                      does not run as UID 0 (root) and fail to start the container if it does.
                      If unset or false, no such validation will be performed.
                      May also be set in SecurityContext.  If set in both SecurityContext and
                      PodSecurityContext, the value specified in SecurityContext takes precedence.
                    type: boolean
                  runAsUser:
                    description: |-
                      The UID to run the entrypoint of the container process.
                      Defaults to user specified in image metadata if unspecified.
                      May also be set in SecurityContext.  If set in both SecurityContext and
                      PodSecurityContext, the value specified in SecurityContext takes precedence
                      for that container.
                      Note that this field cannot be set when spec.os.name is windows.
                    format: int64
                    type: integer
                  seLinuxChangePolicy:
                    description: |-
                      seLinuxChangePolicy defines how the container's SELinux label is applied to all volumes used by the Pod.
                      It has no effect on nodes that do not support SELinux or to volumes does not support SELinux.
                      Valid values are "MountOption" and "Recursive".

                      "Recursive" means relabeling of all files on all Pod volumes by the container runtime.
                      This may be slow for large volumes, but allows mixing privileged and unprivileged Pods sharing the same volume on the same node.

                      "MountOption" mounts all eligible Pod volumes with `-o context` mount option.
                      This requires all Pods that share the same volume to use the same SELinux label.
                      It is not possible to share the same volume among privileged and unprivileged Pods.
                      Eligible volumes are in-tree FibreChannel and iSCSI volumes, and all CSI volumes
                      whose CSI driver announces SELinux support by setting spec.seLinuxMount: true in their
                      CSIDriver instance. Other volumes are always re-labelled recursively.

                      If not specified, "MountOption" is used.

                      This field affects only Pods that have SELinux label set, either in PodSecurityContext or in SecurityContext of all containers.

                      All Pods that use the same volume should use the same seLinuxChangePolicy, otherwise some pods can get stuck in ContainerCreating state.
                      Note that this field cannot be set when spec.os.name is windows.
                    type: string
                  seLinuxOptions:
                    description: |-
                      The SELinux context to be applied to all containers.
                      If unspecified, the container runtime will allocate a random SELinux context for each
                      container.  May also be set in SecurityContext.  If set in
                      both SecurityContext and PodSecurityContext, the value specified in SecurityContext
                      takes precedence for that container.
                      Note that this field cannot be set when spec.os.name is windows.
                    properties:
                      level:
                        description: Level is SELinux level label that applies to
                          the container.
                        type: string
                      role:
                        description: Role is a SELinux role label that applies to
                          the container.
                        type: string
                      type:
                        description: Type is a SELinux type label that applies to
                          the container.
                        type: string
                      user:
                        description: User is a SELinux user label that applies to
                          the container.
                        type: string
                    type: object
                  seccompProfile:
                    description: |-
                      The seccomp options to use by the containers in this pod.
                      Note that this field cannot be set when spec.os.name is windows.
                    properties:
                      localhostProfile:
                        description: |-
                          localhostProfile indicates a profile defined in a file on the node should be used.
                          The profile must be preconfigured on the node to work.
                          Must be a descending path, relative to the kubelet's configured seccomp profile location.
                          Must be set if type is "Localhost". Must NOT be set for any other type.
                        type: string
                      type:
                        description: |-
                          type indicates which kind of seccomp profile will be applied.
                          Valid options are:

                          Localhost - a profile defined in a file on the node should be used.
                          RuntimeDefault - the container runtime default profile should be used.
                          Unconfined - no profile should be applied.
                        type: string
                    required:
                    - type
                    type: object
                  supplementalGroups:
                    description: |-
                      A list of groups applied to the first process run in each container, in
                      addition to the container's primary GID and fsGroup (if specified).  If
                      the SupplementalGroupsPolicy feature is enabled, the
                      supplementalGroupsPolicy field determines whether these are in addition
                      to or instead of any group memberships defined in the container image.
                      If unspecified, no additional groups are added, though group memberships
                      defined in the container image may still be used, depending on the
                      supplementalGroupsPolicy field.
                      Note that this field cannot be set when spec.os.name is windows.
                    items:
                      format: int64
                      type: integer
                    type: array
                    x-kubernetes-list-type: atomic
                  supplementalGroupsPolicy:
                    description: |-
                      Defines how supplemental groups of the first container processes are calculated.
                      Valid values are "Merge" and "Strict". If not specified, "Merge" is used.
                      (Alpha) Using the field requires the SupplementalGroupsPolicy feature gate to be enabled
                      and the container runtime must implement support for this feature.
                      Note that this field cannot be set when spec.os.name is windows.
                    type: string
                  sysctls:
                    description: |-
                      Sysctls hold a list of namespaced sysctls used for the pod. Pods with unsupported
                      sysctls (by the container runtime) might fail to launch.
                      Note that this field cannot be set when spec.os.name is windows.
                    items:
                      description: Sysctl defines a kernel parameter to be set
                      properties:
                        name:
                          description: Name of a property to set
                          type: string
                        value:
                          description: Value of a property to set
                          type: string
                      required:
                      - name
                      - value
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                  windowsOptions:
                    description: |-
                      The Windows specific settings applied to all containers.
                      If unspecified, the options within a container's SecurityContext will be used.
                      If set in both SecurityContext and PodSecurityContext, the value specified in SecurityContext takes precedence.
                      Note that this field cannot be set when spec.os.name is linux.
                    properties:
                      gmsaCredentialSpec:
                        description: |-
                          GMSACredentialSpec is where the GMSA admission webhook
                          (https://github.com/kubernetes-sigs/windows-gmsa) inlines the contents of the
                          GMSA credential spec named by the GMSACredentialSpecName field.
                        type: string
                      gmsaCredentialSpecName:
                        description: GMSACredentialSpecName is the name of the GMSA
                          credential spec to use.
                        type: string
                      hostProcess:
                        description: |-
                          HostProcess determines if a container should be run as a 'Host Process' container.
                          All of a Pod's containers must have the same effective HostProcess value
                          (it is not allowed to have a mix of HostProcess containers and non-HostProcess containers).
                          In addition, if HostProcess is true then HostNetwork must also be set to true.
                        type: boolean
                      runAsUserName:
                        description: |-
                          The UserName in Windows to run the entrypoint of the container process.
                          Defaults to the user specified in image metadata if unspecified.
                          May also be set in PodSecurityContext. If set in both SecurityContext and
                          PodSecurityContext, the value specified in SecurityContext takes precedence.
                        type: string
                    type: object
                type: object
              shards:
                description: Number of shards in a cluster, 3 by default.
                maximum: 30
                minimum: 3
                type: integer
              soak:
                default: 30s
                description: Time for which the first restarted member must stay healthy
                  before the others follow.
                pattern: ^([0-9]{1,5}(\.[0-9]+)?(ms|s|m|h)|[0-9]{1,4}(\.[0-9]+)?d){1,4}$
                type: string
              storage:
                default: {}
                description: Volume of each member. A larger size also expands the
                  existing claims.
                properties:
                  ephemeral:
                    description: Uses an emptyDir instead of a claim, for a cache.
                      Cannot be changed.
                    type: boolean
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    default: 1Gi
                    description: Size of the volume.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  storageClassName:
                    description: StorageClass of new claims, instead of the default
                      one.
                    type: string
                type: object
                x-kubernetes-validations:
                - message: storageClassName is not allowed with ephemeral, which uses
                    no claims
                  rule: '!self.?ephemeral.orValue(false) || !has(self.storageClassName)'
              tls:
                description: TLS mode. With on, the proxies also refuse plaintext
                  clients. Quote the value.
                enum:
                - "off"
                - both
                - "on"
                type: string
              topology:
                default: sentinel
                description: Topology of the group. Cannot be changed.
                enum:
                - sentinel
                - cluster
                type: string
                x-kubernetes-validations:
                - message: topology cannot be changed; import into a new group
                  rule: self == oldSelf
              trafficDistribution:
                description: Makes the Services prefer proxies close to the client.
                  PreferClose needs Kubernetes 1.31, and the others 1.34.
                enum:
                - PreferClose
                - PreferSameZone
                - PreferSameNode
                type: string
              users:
                description: ACL users of applications.
                items:
                  description: User is an ACL user.
                  properties:
                    channels:
                      description: Pub/Sub patterns, such as &news.
                      items:
                        type: string
                      type: array
                    commands:
                      description: Command rules, such as +@read.
                      items:
                        type: string
                      type: array
                    keys:
                      description: Key patterns, such as ~cart:*.
                      items:
                        type: string
                      type: array
                    name:
                      description: User name.
                      type: string
                    passwordSecret:
                      description: The user's own password, instead of a generated
                        one. A new value starts a rotation.
                      properties:
                        key:
                          default: password
                          description: Key in the Secret.
                          type: string
                        name:
                          description: Name of the Secret.
                          type: string
                      required:
                      - name
                      type: object
                  required:
                  - commands
                  - name
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            required:
            - image
            type: object
            x-kubernetes-validations:
            - message: 'shards and replicas need topology: cluster; a Sentinel group
                has members'
              rule: self.topology == 'cluster' || !has(self.shards) && !has(self.replicas)
            - message: members is not allowed in a cluster, which has shards and replicas
              rule: self.topology != 'cluster' || !has(self.members)
            - message: init cannot be added to an existing group; create a new one
              rule: '!has(self.init) || has(oldSelf.init)'
            - message: backup needs at least 2 members, because it reads from a replica
              rule: '!has(self.backup) || !has(self.members) || self.members > 1'
            - message: members cannot be reduced below 3
              rule: '!has(self.members) || self.members >= 3 || has(oldSelf.members)
                && self.members >= oldSelf.members'
            - message: storage.ephemeral cannot be changed; import into a new group
              rule: self.storage.?ephemeral.orValue(false) == oldSelf.storage.?ephemeral.orValue(false)
            - message: 'storage.ephemeral needs durability: fast, because the other
                levels rely on volumes'
              rule: '!self.storage.?ephemeral.orValue(false) || self.?durability.orValue(''fast'')
                == ''fast'''
            - message: hibernate needs volumes; with storage.ephemeral it would lose
                all data
              rule: '!self.storage.?ephemeral.orValue(false) || !self.?hibernate.orValue(false)'
            - message: lostAfter and onCrash are not allowed in a cluster, whose masters
                vote on failovers
              rule: self.topology != 'cluster' || !has(self.lostAfter) && !has(self.onCrash)
            - message: preferredMaster is not allowed in a cluster, whose masters
                are spread
              rule: self.topology != 'cluster' || !has(self.preferredMaster)
            - message: external would accept passwords and data in plaintext from
                anywhere; set tls to 'on', restrict external.sourceRanges, or set
                external.allowPlaintext to true
              optionalOldSelf: true
              rule: oldSelf.hasValue() || !has(self.external) || self.?tls.orValue('off')
                == 'on' || self.external.?allowPlaintext.orValue(false) || has(self.external.sourceRanges)
                && size(self.external.sourceRanges) > 0 && !('0.0.0.0/0' in self.external.sourceRanges)
                && !('::/0' in self.external.sourceRanges)
            - message: external would accept passwords and data in plaintext from
                anywhere; set tls to 'on', restrict external.sourceRanges, or set
                external.allowPlaintext to true
              rule: '!has(self.external) || self.?tls.orValue(''off'') == ''on'' ||
                self.external.?allowPlaintext.orValue(false) || has(self.external.sourceRanges)
                && size(self.external.sourceRanges) > 0 && !(''0.0.0.0/0'' in self.external.sourceRanges)
                && !(''::/0'' in self.external.sourceRanges) || !(!has(oldSelf.external)
                || oldSelf.?tls.orValue(''off'') == ''on'' || oldSelf.external.?allowPlaintext.orValue(false)
                || has(oldSelf.external.sourceRanges) && size(oldSelf.external.sourceRanges)
                > 0 && !(''0.0.0.0/0'' in oldSelf.external.sourceRanges) && !(''::/0''
                in oldSelf.external.sourceRanges))'
          status:
            default:
              observedGeneration: -1
            description: Status is the observed state of the group.
            properties:
              backup:
                description: State of the scheduled backups. The condition BackupHealthy
                  reports their problems.
                properties:
                  lastSuccess:
                    description: Time at which a Job last finished taking and verifying
                      a backup.
                    format: date-time
                    type: string
                  url:
                    description: Location of this resource's backups, for redfleet
                      backup list --from.
                    type: string
                required:
                - url
                type: object
              conditions:
                description: The conditions, such as Ready, Available and Progressing.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              durability:
                description: Durability level of the group, also if the spec names
                  none.
                type: string
              external:
                description: Address for clients outside the cluster.
                properties:
                  host:
                    description: Host name or IP address.
                    type: string
                  port:
                    description: Port for the master.
                    format: int32
                    type: integer
                  readPort:
                    description: Port for replicas.
                    format: int32
                    type: integer
                required:
                - host
                - port
                - readPort
                type: object
              health:
                description: State of the group, as in redfleet status.
                type: string
              initialized:
                description: Whether the group has served and has its initial data.
                type: boolean
              master:
                description: Member that is the master or, in a cluster, all masters.
                type: string
              members:
                description: Number of members whose server runs.
                type: integer
              observedGeneration:
                description: Generation of the resource that this status describes,
                  or -1 before the operator has seen it.
                format: int64
                type: integer
              revision:
                description: Hash of the image, resources and pod template for which
                  a rollout was last started.
                type: string
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be 1 to 30 lower-case letters, digits and hyphens,
            and start with a letter
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]{0,28}[a-z0-9])?$')
        - message: engine cannot be changed once the group has served; import into
            a new group
          rule: self.spec.engine == oldSelf.spec.engine || !oldSelf.?status.?initialized.orValue(false)
        - message: init cannot be changed once the data has been copied; remove it,
            or create a new group
          rule: '!has(self.spec.init) || !has(oldSelf.spec.init) || self.spec.init
            == oldSelf.spec.init || !oldSelf.?status.?initialized.orValue(false)'
    served: true
    storage: true
    subresources:
      status: {}
