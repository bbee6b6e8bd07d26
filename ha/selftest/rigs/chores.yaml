# Chores that hold only without faults, or only for our components. See ha/cluster/workloads/chores.yaml.
# A last entry `events` has the number of Events by reason, as a pattern. It shows work that was done twice.
parts:
  - &containers [{name: pause, image: "pause:3.10"}]
  - &spec {containers: *containers}
  - &v1 {metadata: {labels: {app: a, version: v1}}}
  - &v2 {metadata: {labels: {app: a, version: v2}}}
  - &pod {<<: *v1, spec: *spec}
  - &app {selector: {matchLabels: {app: a}}, template: *pod}
  - &once {template: {spec: {<<: *spec, restartPolicy: Never}}}
  - &claim {accessModes: [ReadWriteOnce], storageClassName: "", resources: {requests: {storage: 2Gi}}}
  - &volume {accessModes: [ReadWriteOnce], hostPath: {path: /chore}, capacity: {storage: 2Gi}}
  - &bound {status: {phase: Bound}}
  - &pending {status: {phase: Pending}}
  - &deleting {metadata: {deletionTimestamp: "*"}}
  - &alive {metadata: {uid: "*", deletionTimestamp: null}}
  - &yes {status: "True"}
  - &ready {status: {conditions: [{type: Ready, status: "True"}]}}

chores:
  static-volumes:
    - write: {PersistentVolumeClaim/a: {spec: *claim}, PersistentVolumeClaim/b: {spec: {<<: *claim, volumeName: small}}}
      expect: {PersistentVolumeClaim: [*pending, *pending]}
    - write:
        PersistentVolume/small: {spec: {<<: *volume, capacity: {storage: 1Gi}}}
        PersistentVolume/large: {spec: {<<: *volume, persistentVolumeReclaimPolicy: Delete}}
      expect:
        PersistentVolumeClaim/a:
          metadata: {annotations: {pv.kubernetes.io/bind-completed: "yes", pv.kubernetes.io/bound-by-controller: "yes"}}
          status: {phase: Bound, capacity: {storage: 2Gi}}
        PersistentVolume/large: {<<: *bound, metadata: {annotations: {pv.kubernetes.io/bound-by-controller: "yes"}}}
        PersistentVolumeClaim/b: *pending
    - write:
        PersistentVolumeClaim/c: {spec: {<<: *claim, volumeName: large}}
        PersistentVolume/spare: {spec: {<<: *volume, claimRef: {namespace: $namespace, name: a, uid: $PersistentVolumeClaim_a}}}
        PersistentVolumeClaim/d: {metadata: {annotations: {pv.kubernetes.io/bind-completed: "yes"}}, spec: {<<: *claim, volumeName: gone}}
        PersistentVolumeClaim/e: {metadata: {annotations: {pv.kubernetes.io/bind-completed: "yes"}}, spec: {<<: *claim, volumeName: large}}
      expect:
        PersistentVolumeClaim/c: *pending
        PersistentVolumeClaim/d: &lost {status: {phase: Lost}}
        PersistentVolumeClaim/e: *lost
        PersistentVolume/spare: {spec: {claimRef: {name: a, uid: null}}, status: {phase: Available}}
    - delete: {PersistentVolumeClaim/a: Background}
      expect: {PersistentVolume/large: {status: {phase: Failed}}}
    - events: {FailedBinding: "*", VolumeMismatch: "*", ClaimLost: "*", ClaimMisbound: "*", VolumeFailedDelete: "*"}

  dynamic-volumes:
    - write:
        StorageClass/late: {provisioner: $provisioner, volumeBindingMode: WaitForFirstConsumer}
        StorageClass/early: {provisioner: $provisioner}
        StorageClass/other: {provisioner: example.com/other}
    - write:
        PersistentVolumeClaim/a: {spec: {<<: *claim, storageClassName: late}}
        PersistentVolumeClaim/b: {spec: {<<: *claim, storageClassName: early}}
        PersistentVolumeClaim/c: {<<: &selected {metadata: {annotations: {volume.kubernetes.io/selected-node: a}}}, spec: {<<: *claim, storageClassName: other}}
      expect: {PersistentVolumeClaim: [*pending, *pending, *pending]}
    - write: {PersistentVolumeClaim/a: *selected}
      expect: {PersistentVolumeClaim/a: *bound, PersistentVolume/pvc-$PersistentVolumeClaim_a: *bound}
    - write: {Pod/a: {spec: {<<: *spec, nodeName: a, terminationGracePeriodSeconds: 0, volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]}}}
    - delete: {PersistentVolumeClaim/a: Background}
      expect: {PersistentVolumeClaim/a: *deleting}
    - delete: {Pod/a: Background}
      expect: {PersistentVolume/pvc-$PersistentVolumeClaim_a: null}
    - events: {WaitForFirstConsumer: "*", ProvisioningFailed: "*", ExternalProvisioning: "*", ProvisioningSucceeded: 1}

  index-retries:
    - write: {Job/a: {spec: {<<: *once, completionMode: Indexed, completions: 1, backoffLimitPerIndex: 1, maxFailedIndexes: 0}}}
      pods: {failed: &first {metadata: {annotations: {batch.kubernetes.io/job-index-failure-count: "0"}}}}
      expect: {Job/a: {status: {failed: 1, active: 1, failedIndexes: null}}, Pod: [{<<: *first, status: {phase: Failed}}, *pending]}
    - pods: {failed: {}}
      expect: {Job/a: {status: {failed: 2, conditions: {Failed: {reason: MaxFailedIndexesExceeded}}}}}
    - events: {SuccessfulCreate: 2, MaxFailedIndexesExceeded: "*"}

  job-policies:
    - write:
        Job/a: {spec: {<<: *once, completionMode: Indexed, completions: 2, parallelism: 2, successPolicy: {rules: [{succeededIndexes: "0"}]}}}
      pods: {succeeded: {spec: {hostname: a-0}}}
      expect: {Job/a: {status: {succeeded: 1, conditions: {Complete: {reason: SuccessPolicy}}}}, Pod: [{metadata: {finalizers: null}}]}
    - write: {Job/b: {spec: {<<: *once, parallelism: 2}}}
      expect: {Job/b: {status: {active: 2}}}
    - write: {Job/b: {spec: {suspend: true}}}
      expect: {Job/b: {status: {active: null, failed: null}}, Pod: 1}
    - write: {Job/b: {spec: {suspend: false, ttlSecondsAfterFinished: 5}}}
      pods: {succeeded: {}}
      expect: {Job/b: {status: {succeeded: 2, conditions: {Complete: *yes}}}}
    - {wait_s: 2, expect: {Job/b: *alive}}
    - {wait_s: 2, expect: {Job/b: null}}
    - write: {Job/c: {spec: *once}, Job/foreign: {spec: {<<: *once, managedBy: example.com/other}}}
      expect: {Pod: 2}
    - delete: {Job/c: Background, Job/a: Orphan}
      expect: {Pod: [{metadata: {finalizers: null, ownerReferences: null}}]}
    - events: {SuccessfulCreate: 7, Completed: "*", Suspended: "*", Resumed: "*"}

  job-retries:
    - write: {Job/a: {spec: {<<: *once, backoffLimit: 1}}}
      pods: {failed: {}}
      expect: {Job/a: {status: {failed: 2, conditions: {Failed: *yes}}}, Pod: [&done {metadata: {finalizers: null}}, *done]}
    - events: {SuccessfulCreate: 2, BackoffLimitExceeded: "*", Completed: null}

  cron-policies:
    - write:
        CronJob/a: {spec: {schedule: "* * * * *", suspend: true, concurrencyPolicy: Forbid, jobTemplate: {spec: *once}}}
        CronJob/a/status: &missed {status: {lastScheduleTime: "2019-01-01T00:00:00Z"}}
    - write: {Job/old: {metadata: {ownerReferences: [{apiVersion: batch/v1, kind: CronJob, name: a, uid: $CronJob_a, controller: true}]}, spec: *once}}
      expect: {CronJob/a: {status: {active: 1}}}
    - write: {CronJob/a: {spec: {suspend: false}}}
      expect: {Job: [{metadata: {name: old}}], CronJob/a: *missed}
    - write: {CronJob/a: {spec: {concurrencyPolicy: Replace, startingDeadlineSeconds: 90}}}
      expect: {Job/old: null, Job: 1, CronJob/a: {status: {active: 1}}}
    - delete: {CronJob/a: Background}
      expect: {Job: null}
    - events: {JobAlreadyActive: "*"}

  adoption:
    - write: {Deployment/a: {metadata: {annotations: {note: a}}, spec: *app}}
      expect: {ReplicaSet: [{metadata: {annotations: {note: a, deployment.kubernetes.io/desired-replicas: "1"}}}]}
    - delete: {Deployment/a: Orphan}
      expect: {Deployment: null, ReplicaSet: [{metadata: {ownerReferences: null}}]}
    - write: {Deployment/b: {metadata: {annotations: {note: b}}, spec: *app}}
      expect: {ReplicaSet: [{metadata: {annotations: {note: b}, ownerReferences: [{name: b}]}}], Pod: 1}
    - write: {Deployment/b: {spec: {template: *v2, strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}}}}
      expect: {Pod: [*v2], Deployment/b: {status: {collisionCount: null, observedGeneration: 2}}}
    - events: {SuccessfulCreate: 2, SuccessfulDelete: 1, ScalingReplicaSet: 3}

  stateful-scaling:
    - write:
        StatefulSet/a:
          spec:
            <<: *app
            serviceName: a
            replicas: 2
            minReadySeconds: 3
            volumeClaimTemplates: [{metadata: {name: data}, spec: {<<: *claim, storageClassName: none}}]
            persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}
      expect: {Pod: 1}
    - write: {Pod/a-0/status: {status: {conditions: [{type: Ready, status: "True", lastTransitionTime: $now}]}}}
      expect: {Pod: 1, StatefulSet/a: {status: {readyReplicas: 1, availableReplicas: null}}}
    - {wait_s: 2, expect: {Pod: 2, PersistentVolumeClaim: 2}}
    - write: {StatefulSet/a: {spec: {replicas: 1}}}
      expect: {Pod: 1, PersistentVolumeClaim: [{metadata: {name: data-a-0}}]}
    - events: {SuccessfulCreate: 2, SuccessfulDelete: 1, FailedCreate: null}

  services:
    - write:
        Service/a: {spec: {clusterIP: None, selector: {app: a}, ports: [{name: web, port: 80, targetPort: web}]}}
        Pod/a:
          <<: *v1
          spec: {nodeName: a, hostname: h, subdomain: a, containers: [{name: a, image: "pause:3.10", ports: [{name: web, containerPort: 81}]}]}
        PodDisruptionBudget/a: {spec: {minAvailable: 1, selector: {matchLabels: {app: a}}}}
      pods: {ready: {}}
      expect:
        Endpoints/a: {metadata: {labels: {service.kubernetes.io/headless: ""}}, subsets: [{addresses: [{hostname: h}], ports: [{name: web, port: 81}]}]}
        EndpointSlice: [{endpoints: [{conditions: {ready: true}}], ports: [{port: 81}]}]
        PodDisruptionBudget/a: {status: {expectedPods: 1, currentHealthy: 1, desiredHealthy: 1}}
    - delete: {Pod/a: Background}
      expect: {Endpoints/a: {subsets: null}, EndpointSlice: [{endpoints: [{conditions: {ready: false, terminating: true}}]}]}
    - write: {Service/b: {spec: {clusterIP: None}}, Endpoints/b: {subsets: [{addresses: [{ip: 192.0.2.2, hostname: h}], ports: [{port: 80}]}]}}
      delete: {Service/a: Background}
      expect: {EndpointSlice: [{endpoints: [{hostname: h}], ports: [{port: 80}]}], Endpoints: 1}

  node-ports:
    - write: {Service/a: {spec: &port-1 {type: NodePort, ports: [{port: 80, nodePort: 30001}]}}}
      expect: {Service/a: {spec: {clusterIP: "*"}}}
    - {write: {Service/b: {spec: *port-1}}, refused: 422}
    - write: {Service/a: {spec: &port-2 {type: NodePort, ports: [{port: 80, nodePort: 30002}]}}, Service/b: {spec: *port-1}}
    - {write: {Service/b: {spec: *port-2}}, refused: 422}
    - write: {Service/c: {spec: {ports: [{port: 80}]}}}
    - write: {Service/c: {spec: {type: NodePort}}}
      expect: {Service/c: {spec: {ports: [{nodePort: "*"}]}}}

  admission:
    - write:
        PriorityClass/high: {value: 7}
        LimitRange/a: {spec: {limits: [{type: Container, max: {cpu: "1"}}]}}
        ConfigMap/a: {metadata: {deletionTimestamp: "2019-01-01T00:00:00Z", generation: 7}}
        HorizontalPodAutoscaler/a: {spec: {maxReplicas: 2, scaleTargetRef: {kind: Deployment, name: a}}}
      expect: {ConfigMap/a: {metadata: {deletionTimestamp: null, generation: null}}, HorizontalPodAutoscaler/a: "*"}
    - write: {Pod/a: {spec: {<<: *spec, priorityClassName: high}}}
      expect: {Pod/a: {spec: {priority: 7, containers: [{resources: {limits: {cpu: "1"}}}]}}}
    - refused: 403
      write:
        Pod/b: {spec: {<<: *spec, priorityClassName: missing}}
        Pod/c: {spec: {containers: [{name: a, image: "pause:3.10", resources: {limits: {cpu: "2"}}}]}}
    - {write: {ConfigMap/b: {metadata: {resourceVersion: "1"}}, ConfigMap/c: {metadata: {namespace: other}}}, refused: 400}
    - write: {Namespace/$namespace: {metadata: {labels: {pod-security.kubernetes.io/enforce: restricted}}}, Secret/a: {metadata: {finalizers: [example.com/hold]}}}
      expect: {Secret/a: "*"}
    - {write: {Pod/d: {spec: *spec}}, refused: 403}
    - delete: {Namespace/$namespace: Background}
      expect: {Secret/a: *deleting}
    - {write: {ConfigMap/d: {}}, refused: 403}
    - write: {Secret/a: {metadata: {finalizers: null}}}
      expect: {Secret/a: null}
    - events: {NotSupported: "*"}

  custom-owners:
    - write: {Role/a: {}, ConfigMap/owner: {}}
    - write:
        ConfigMap/a: {metadata: {ownerReferences: [{apiVersion: rbac.authorization.k8s.io/v1, kind: Role, name: a, uid: $Role_a}]}}
        Role/b: {metadata: {ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: owner, uid: $ConfigMap_owner}]}}
        ConfigMap/b: {metadata: {ownerReferences: [{apiVersion: example.com/v1, kind: Unknown, name: a, uid: $Role_a-0}]}}
      expect: {ConfigMap/a: *alive, Role/b: *alive}
    - delete: {Role/a: Background, ConfigMap/owner: Background}
      wait_s: 9
      expect: {ConfigMap/a: null, Role/b: null, ConfigMap/b: *alive}

  scaling:
    - write: {ReplicaSet/a: {spec: {<<: *app, replicas: 4, minReadySeconds: 5}}, Pod/other: {metadata: {labels: {app: b}}, spec: *spec}}
      expect: {Pod: 5, Pod/other: {metadata: {ownerReferences: null}}}
    - write: {ReplicaSet/a: {spec: {replicas: 1}}}
      pods: {ready: {}}
      expect: {Pod: 2, ReplicaSet/a: {status: {replicas: 1}}}
    - write: {ReplicaSet/a: {spec: {replicas: 2}}}
      pods: {failed: {status: {phase: Running}}}
      expect: {ReplicaSet/a: {status: {replicas: 2, readyReplicas: null}}, Pod: 4}
    - events: {SuccessfulCreate: 6, SuccessfulDelete: 3}

  daemons:
    - write: {DaemonSet/a: {spec: {<<: *app, revisionHistoryLimit: 1, updateStrategy: {type: OnDelete}}}}
      expect: {Pod: [*v1]}
    - write: {DaemonSet/a: {spec: {template: *v2}}}
      expect: {Pod: [*v1], ControllerRevision: 2}
    - pods: {failed: *v1}
      expect: {Pod: [*v2]}
    - write: {DaemonSet/a: {spec: {template: *v1, updateStrategy: {type: RollingUpdate}}}}
      expect: {Pod: [*v1], ControllerRevision: [{revision: 2}, {revision: 3}]}
    - delete: {DaemonSet/a: Orphan}
      expect: {DaemonSet: null}
    - write: {DaemonSet/b: {spec: {<<: *app, template: {<<: *v1, spec: {<<: *spec, nodeSelector: {missing: label}}}}}}
      expect: {Pod: null}
    - events: {SuccessfulCreate: 3}

  usage:
    - write:
        Pod/a: {spec: {<<: *spec, volumes: [{name: b, ephemeral: {volumeClaimTemplate: {<<: *v1, spec: {<<: *claim, storageClassName: none}}}}]}}
        ResourceQuota/a: {spec: {hard: {pods: "5", count/jobs.batch: "5"}}}
        Job/a: {spec: {<<: *once, suspend: true}}
        CronJob/a: {spec: {schedule: 0 0 31 2 *, jobTemplate: {spec: *once}}}
      wait_s: 6
      expect: {ResourceQuota/a: {status: {used: {pods: "1", count/jobs.batch: "1"}}}, PersistentVolumeClaim: [*v1]}
    - delete: {Job/a: Background}
      expect: {ResourceQuota/a: {status: {used: {pods: "1", count/jobs.batch: "0"}}}}
    - pods: {succeeded: {}}
      expect: {ResourceQuota/a: {status: {used: {pods: "0"}}}}
    - events: {InvalidSchedule: "*", ProvisioningFailed: "*"}

  nodes:  # Nodes have a grace period of 40 s, and one may lose its Pods every 10 s
    - write:
        Node/b: *ready
        Node/c: {<<: *ready, spec: {unschedulable: true}}
        Pod/b: {spec: {<<: *spec, nodeName: b, tolerations: [{operator: Exists, effect: NoExecute, tolerationSeconds: 6}]}}
        Pod/c: {spec: {<<: *spec, nodeName: c}}
        Pod/stays: {spec: {<<: *spec, nodeName: c, tolerations: [{operator: Exists}]}}
        Pod/nowhere: {spec: {<<: *spec, nodeName: missing}}
      pods: {ready: {}}
      expect: {Node/c: {spec: {taints: [{key: node.kubernetes.io/unschedulable}]}}, Node/b: {spec: {taints: null}}}
    - write: {Node/b/status: &not-ready {status: {conditions: [{type: Ready, status: "False"}]}}}
      expect:
        Node/b: &evicting {spec: {taints: [&no-schedule {key: node.kubernetes.io/not-ready, effect: NoSchedule}, {effect: NoExecute}]}}
        Pod/b: *not-ready
        Pod/c: *ready
    - write: {Node/b/status: *ready}
      wait_s: 7
      expect: {Node/b: {spec: {taints: null}}, Pod/b: *alive}
    - write: {Node/b/status: *not-ready}
      expect: {Node/b: {spec: {taints: [*no-schedule]}}}
    - {wait_s: 5, expect: {Node/b: *evicting, Pod/b: *alive}}
    - {wait_s: 5, expect: {Pod/b: *deleting}}
    - write: {Node/c: {spec: {unschedulable: false, taints: [{key: example.com/a, effect: NoExecute}]}}}
      expect: {Pod/c: *deleting, Pod/stays: *alive}
    - delete: {Node/b: Background}
      wait_s: 12
      expect: {Node/c: *ready, Pod/nowhere: *alive}
    - wait_s: 9  # no node is left, so none loses its Pods
      expect:
        Node/c:
          spec: {taints: [{key: example.com/a}, {key: node.kubernetes.io/unreachable, effect: NoSchedule}]}
          status: {conditions: {Ready: {status: Unknown, reason: NodeStatusUnknown}, DiskPressure: {reason: NodeStatusNeverUpdated}}}
        Pod/stays: *not-ready
        Pod/nowhere: null
        Pod/b: "*"
    - {wait_s: 20, expect: {Pod/b: null}}
    - events: {NodeNotReady: "*", TaintManagerEviction: "*"}
