# What Kubernetes documents about its controllers and its API, as a client sees it. `ChoreStep` describes the fields.
# Variables: $namespace, $node (one node), $nodes (their number), and $Kind_name (the uid of an object that was written).
# Admission may use a cache that lags, so no step expects a refusal that depends on another object just written.
parts:
  - &containers [{name: pause, image: "pause:3.10"}]
  - &spec {schedulerName: none, automountServiceAccountToken: false, containers: *containers}
  - &everywhere {<<: *spec, tolerations: [{operator: Exists}]}
  - &v1 {metadata: {labels: {app: a, version: v1}}}
  - &v2 {metadata: {labels: {app: a, version: v2}}}
  - &pod {<<: *v1, spec: *spec}
  - &app {selector: {matchLabels: {app: a}}, template: *pod}
  - &to-v2 {spec: {template: *v2}}
  - &to-v1 {spec: {template: *v1}}
  - &once {template: {spec: {<<: *spec, restartPolicy: Never}}}
  - &claim {accessModes: [ReadWriteOnce], storageClassName: $namespace, resources: {requests: {storage: 2Gi}}}
  - &volume {accessModes: [ReadWriteOnce], storageClassName: $namespace, hostPath: {path: /chore}, capacity: {storage: 2Gi}}
  - &bound {status: {phase: Bound}}
  - &deleting {metadata: {deletionTimestamp: "*"}}
  - &yes {status: "True"}

chores:
  replica-set:
    - write: {Pod/orphan: *pod}
      pods: {unready: {}}  # so a surplus Pod, which is pending, is deleted first
      expect: {Pod/orphan: {status: {phase: Running}}}
    - write: {ReplicaSet/a: {spec: {<<: *app, replicas: 2}}}
      expect:
        Pod/orphan: {metadata: {ownerReferences: [{uid: $ReplicaSet_a}]}}
        ReplicaSet/a: {status: {replicas: 2, fullyLabeledReplicas: 2, readyReplicas: null, observedGeneration: 1}}
    - write: {Pod/orphan: {metadata: {labels: {app: b}}}}
      pods: {ready: {}}
      expect: {Pod/orphan: {metadata: {ownerReferences: null}}, Pod: 3, ReplicaSet/a: {status: {availableReplicas: 2}}}
    - write: {ReplicaSet/a: {spec: {replicas: 1}}}
      expect: {Pod: 2, ReplicaSet/a: {status: {replicas: 1, readyReplicas: 1, observedGeneration: 2}}}
    - delete: {ReplicaSet/a: Foreground}
      expect: {ReplicaSet/a: null, Pod: [{metadata: {name: orphan}}]}

  replication-controller:
    - write: {ReplicationController/a: {spec: {replicas: 1, minReadySeconds: 3600, template: *pod}}}
      expect: {Pod: 1}
    - delete: {ReplicationController/a: Orphan}
      expect: {ReplicationController/a: null, Pod: [{metadata: {ownerReferences: null}}]}

  rolling-update:
    - write:
        Deployment/a: {spec: {<<: *app, replicas: 2, strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}}
      pods: {ready: *v1}
      expect:
        Deployment/a:
          status: {availableReplicas: 2, conditions: {Available: *yes, Progressing: {reason: NewReplicaSetAvailable}}}
    - write: {Deployment/a: *to-v2}
      pods: {ready: *v1}
      expect:
        Pod: [*v1, *v1, *v2]
        Deployment/a:
          status: {replicas: 3, updatedReplicas: 1, unavailableReplicas: 1, conditions: {Progressing: {reason: ReplicaSetUpdated}}}
    - pods: {ready: {}}
      expect: {Pod: [*v2, *v2], ReplicaSet: 2, Deployment/a: {status: {updatedReplicas: 2, availableReplicas: 2}}}
    - write: {Deployment/a: {spec: {template: *v1, revisionHistoryLimit: 0}}}
      pods: {ready: {}}
      expect:
        Pod: [*v1, *v1]
        ReplicaSet: [&third {metadata: {annotations: {deployment.kubernetes.io/revision: "3"}}}]
        Deployment/a: *third

  recreate:
    - write:
        Deployment/a:
          spec:
            <<: *app
            strategy: {type: Recreate}
            progressDeadlineSeconds: 1
      expect:
        Deployment/a: {status: {conditions: {Available: {status: "False"}, Progressing: {reason: ProgressDeadlineExceeded}}}}
    - write: {Deployment/a: {spec: {paused: true, replicas: 2, template: *v2}}}
      expect: {Pod: [*v1, *v1], Deployment/a: {status: {observedGeneration: 2}}}
    - write: {Deployment/a: {spec: {paused: false, replicas: 1}}}
      expect: {Pod: [*v2]}

  stateful-set:
    - write:
        StatefulSet/a:
          spec:
            <<: *app
            serviceName: a
            replicas: 2
            volumeClaimTemplates: [{metadata: {name: data}, spec: *claim}]
            persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
            updateStrategy: {rollingUpdate: {partition: 1}}
      expect:
        Pod: [{metadata: {name: a-0}, spec: {hostname: a-0, volumes: [{persistentVolumeClaim: {claimName: data-a-0}}]}}]
    - pods: {ready: {}}
      expect: {StatefulSet/a: {status: {readyReplicas: 2, currentReplicas: 2}}, PersistentVolumeClaim: 2}
    - write: {StatefulSet/a: *to-v2}
      pods: {ready: {}}
      expect: {Pod/a-0: *v1, Pod/a-1: *v2, StatefulSet/a: {status: {availableReplicas: 2, updatedReplicas: 1}}}
    - write: {StatefulSet/a: {spec: {replicas: 1, revisionHistoryLimit: 0, updateStrategy: {rollingUpdate: {partition: 0}}}}}
      pods: {ready: {}}
      expect: {Pod: [*v2], ControllerRevision: 1, PersistentVolumeClaim: 2, StatefulSet/a: {status: {currentReplicas: 1}}}
    - delete: {StatefulSet/a: Background}
      expect: {Pod: null, ControllerRevision: null, PersistentVolumeClaim/data-a-0: null}

  parallel-stateful-set:
    - write:
        StatefulSet/a: {spec: {<<: *app, serviceName: a, replicas: 2, podManagementPolicy: Parallel, updateStrategy: {type: OnDelete}}}
      expect: {Pod: 2}
    - write: {StatefulSet/a: *to-v2}
      expect: {StatefulSet/a: {status: {observedGeneration: 2}}}
    - write: {Pod/a-1/status: {status: {phase: Failed}}}
      pods: {ready: {}}
      expect: {Pod/a-0: *v1, Pod/a-1: *v2}

  daemon-set:
    - write: {DaemonSet/a: {spec: {<<: *app, template: {<<: *v1, spec: *everywhere}}}}
      pods: {ready: {}}
      expect: {Pod: $nodes, DaemonSet/a: {status: {desiredNumberScheduled: $nodes, numberReady: $nodes}}}
    - write: {DaemonSet/a: *to-v2}
      pods: {ready: *v1}
      expect: {Pod: $nodes, DaemonSet/a: {status: {updatedNumberScheduled: 1, numberUnavailable: 1}}}
    - write: {DaemonSet/a: {spec: {template: {spec: {nodeSelector: {kubernetes.io/hostname: $node}}}}}}
      pods: {ready: {}}
      expect: {Pod: [{spec: {nodeSelector: "*"}}], DaemonSet/a: {status: {desiredNumberScheduled: 1, numberAvailable: 1}}}
    - write: {DaemonSet/a: {spec: {template: *v1, updateStrategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}}}}
      pods: {ready: *v2}
      expect: {Pod: [*v1, *v2]}
    - pods: {ready: {}}
      expect: {Pod: [*v1]}

  job:
    - write: {Job/a: {spec: {<<: *once, completions: 3, parallelism: 2, suspend: true}}}
      expect: {Job/a: {status: {startTime: null, conditions: {Suspended: *yes}}}, Pod: null}
    - write: {Job/a: {spec: {suspend: false}}}
      pods: {ready: {}}
      expect: {Job/a: {status: {active: 2, ready: 2, startTime: "*", conditions: {Suspended: {status: "False"}}}}}
    - write: {Job/a: {spec: {parallelism: 1}}}
      expect: {Pod: 1, Job/a: {status: {active: 1, failed: null}}}
    - pods: {succeeded: {}}
      expect: {Job/a: {status: {active: null, succeeded: "*", completionTime: "*", conditions: {Complete: *yes}}}}
    - write: {Job/a: {spec: {ttlSecondsAfterFinished: 0}}}
      expect: {Job/a: null, Pod: null}

  failing-jobs:
    - write:
        Job/limit: {spec: {<<: *once, backoffLimit: 1}}
        Job/policy: {spec: {<<: *once, podFailurePolicy: {rules: [{action: FailJob, onExitCodes: {operator: In, values: [1]}}]}}}
      pods: {failed: {}}
      expect:
        Job/policy: {status: {conditions: {Failed: {reason: PodFailurePolicy}}}}
        Job/limit: {status: {failed: "*", conditions: {Failed: {reason: BackoffLimitExceeded}}}}
    - write: {Job/deadline: {spec: {<<: *once, activeDeadlineSeconds: 1}}}
      expect: {Job/deadline: {status: {active: null, conditions: {Failed: {reason: DeadlineExceeded}}}}}

  indexed-job:
    - write: {Job/a: {spec: {<<: *once, completionMode: Indexed, completions: 3, parallelism: 3, backoffLimitPerIndex: 0}}}
      pods: {failed: {metadata: {annotations: {batch.kubernetes.io/job-completion-index: "2"}}}, succeeded: {}}
      expect: {Job/a: {status: {completedIndexes: "0,1", failedIndexes: "2", conditions: {Failed: {reason: FailedIndexes}}}}}

  cron-job:
    - write:
        CronJob/a: {spec: {schedule: 0 0 29 2 *, suspend: true, jobTemplate: {spec: *once}}}
        CronJob/a/status: {status: {lastScheduleTime: "2019-01-01T00:00:00Z"}}
      expect: {Job: null}
    - write: {CronJob/a: {spec: {suspend: false}}}
      expect: {Job: 1, CronJob/a: {status: {active: 1, lastSuccessfulTime: null}}}
    - pods: {succeeded: {}}
      expect: {Job: 1, CronJob/a: {status: {active: null, lastSuccessfulTime: "*"}}}
    - write: {CronJob/a: {spec: {successfulJobsHistoryLimit: 0}}}
      expect: {Job: null, Pod: null}

  disruption-budget:
    - write:
        StatefulSet/a: {spec: {<<: *app, serviceName: a, replicas: 2, podManagementPolicy: Parallel}}
        PodDisruptionBudget/a: {spec: {maxUnavailable: 1, selector: {matchLabels: {app: a}}}}
      pods: {ready: {}}
      expect: {PodDisruptionBudget/a: {status: {expectedPods: 2, desiredHealthy: 1, currentHealthy: 2, disruptionsAllowed: 1}}}
    - evict: [a-0]
      expect:
        Pod/a-0: {status: {phase: Pending}}
        PodDisruptionBudget/a: {status: {currentHealthy: 1, conditions: {DisruptionAllowed: {status: "False"}}}}
    - {evict: [a-1], refused: 429}

  quota:
    - write: {Secret/a: {}, ResourceQuota/a: {spec: {hard: {pods: "0", count/secrets: "5"}}}}
      expect: {ResourceQuota/a: {status: {used: {pods: "0", count/secrets: "1"}}}}
      resync_s: 300
    - write: {Deployment/a: {spec: *app}}
      expect: {Pod: null, Deployment/a: {status: {conditions: {ReplicaFailure: *yes}}}}
    - write: {ResourceQuota/a: {spec: {hard: {pods: "1"}}}}
      expect: {Pod: 1, Deployment/a: {status: {conditions: {ReplicaFailure: null}}}}
      resync_s: 600  # and the back-off meanwhile
    - delete: {Deployment/a: Background}
      expect: {Pod: null, ResourceQuota/a: {status: {used: {pods: "0"}}}}
      resync_s: 300

  volumes:
    - write:
        PersistentVolume/$namespace-small: {spec: {<<: *volume, capacity: {storage: 1Gi}}}
        PersistentVolume/$namespace: {spec: *volume}
        PersistentVolumeClaim/a: {spec: *claim}
        Pod/a:
          spec: {<<: *everywhere, nodeName: $node, volumes: [{name: a, persistentVolumeClaim: {claimName: a}}]}
      expect:
        PersistentVolumeClaim/a: {<<: *bound, spec: {volumeName: $namespace}}
        PersistentVolume/$namespace: *bound
        PersistentVolume/$namespace-small: {status: {phase: Available}}
        Pod/a: {status: {phase: Running}}
    - write: {PersistentVolumeClaim/b: {spec: {<<: *claim, volumeName: $namespace-small, resources: {requests: {storage: 1Gi}}}}}
      expect: {PersistentVolumeClaim/b: *bound}
    - delete: {PersistentVolumeClaim/a: Background, PersistentVolume/$namespace-small: Background}
      expect: {PersistentVolumeClaim/a: *deleting, PersistentVolume/$namespace-small: *deleting}
    - delete: {Pod/a: Background, PersistentVolumeClaim/b: Background}
      expect:
        PersistentVolumeClaim: null
        PersistentVolume/$namespace: {status: {phase: Released}}
        PersistentVolume/$namespace-small: null

  ephemeral-volume:
    - write: {Pod/a: {spec: {<<: *spec, volumes: [{name: b, ephemeral: {volumeClaimTemplate: {spec: *claim}}}]}}}
      expect: {PersistentVolumeClaim: [{metadata: {name: a-b, ownerReferences: [{uid: $Pod_a}]}}]}
    - delete: {Pod/a: Background}
      expect: {PersistentVolumeClaim: null}

  endpoints:
    - write:
        Service/a: {spec: {clusterIP: None, selector: {app: a}, ports: [{port: 80}]}}
        Pod/a:  # an endpoint needs a node. Nothing listens at the port, so the Pod is never ready
          <<: *v1
          spec:
            <<: *everywhere
            nodeName: $node
            containers: [{name: pause, image: "pause:3.10", readinessProbe: {tcpSocket: {port: 80}}}]
      expect: {Endpoints/a: {subsets: [{addresses: null, notReadyAddresses: 1, ports: [{port: 80}]}]}}
    - delete: {Service/a: Background}
      expect: {Endpoints: null, EndpointSlice: null}
    - write:
        Service/b: {spec: {clusterIP: None, ports: [{port: 80}]}}
        Endpoints/b: {subsets: [{addresses: [{ip: 192.0.2.2}], ports: [{port: 80}]}]}
      expect: {EndpointSlice: [{endpoints: [{addresses: [192.0.2.2], conditions: {ready: true}}]}], Endpoints: 1}

  owners:
    - write: {PodTemplate/a: {template: *pod}, PodTemplate/b: {template: *pod}}
    - write:
        ConfigMap/one: {metadata: {ownerReferences: [&a {apiVersion: v1, kind: PodTemplate, name: a, uid: $PodTemplate_a}]}}
        ConfigMap/both: {metadata: {ownerReferences: [*a, &b {apiVersion: v1, kind: PodTemplate, name: b, uid: $PodTemplate_b}]}}
        ConfigMap/slow: {metadata: {finalizers: [example.com/hold], ownerReferences: [{<<: *b, blockOwnerDeletion: true}]}}
    - delete: {PodTemplate/a: Background}
      expect: {ConfigMap/one: null, ConfigMap/both: {metadata: {ownerReferences: [*b]}}}
    - delete: {PodTemplate/b: Foreground}
      expect: {ConfigMap/both: null, ConfigMap/slow: *deleting, PodTemplate/b: *deleting}
    - write: {ConfigMap/slow: {metadata: {finalizers: null}}}
      expect: {ConfigMap/slow: null, PodTemplate: null}

  namespace:
    - write: {ConfigMap/a: {metadata: {finalizers: [example.com/hold]}}}
      expect: {ServiceAccount/default: "*", ConfigMap/kube-root-ca.crt: "*"}
    - delete: {Namespace/$namespace: Background}
      expect: {ConfigMap: [*deleting], Namespace/$namespace: {status: {phase: Terminating}}}
    - write: {ConfigMap/a: {metadata: {finalizers: null}}}
      expect: {Namespace/$namespace: null}

  token:
    - write:
        ServiceAccount/a: {}
        Secret/a: {metadata: {annotations: {kubernetes.io/service-account.name: a}}, type: kubernetes.io/service-account-token}
      expect: {Secret/a: {data: {token: "*", namespace: "*"}}}
    - delete: {ServiceAccount/a: Background}
      expect: {Secret/a: null}

  api:
    - {write: {ConfigMap/Invalid: {}}, refused: 422}
    - write: {ConfigMap/a: {data: {a: "1"}}, ReplicaSet/a: {spec: {<<: *app, replicas: 0}, status: {replicas: 7}}}
      expect: {ConfigMap/a: {metadata: {uid: "*", creationTimestamp: "*"}}}
    - {write: {ConfigMap/a: {metadata: {resourceVersion: "1"}, data: {a: "2"}}}, refused: 409}
    - {write: {ReplicaSet/a: {spec: {replicas: -1}}}, refused: 422}
    - write:
        ConfigMap/a: {metadata: {creationTimestamp: null}, immutable: true}
        ReplicaSet/a: {metadata: {labels: {a: b}}, status: {replicas: 7}}
        ReplicaSet/a/status: {spec: {replicas: 7}}
    - {write: {ConfigMap/a: {data: {a: "3"}}}, refused: 422}
    - expect:
        ConfigMap/a: {metadata: {uid: $ConfigMap_a, creationTimestamp: "*"}, data: {a: "1"}}
        ReplicaSet/a: {metadata: {generation: 1}, spec: {replicas: null}, status: {replicas: null}}
