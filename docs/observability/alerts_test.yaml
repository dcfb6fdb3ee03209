# promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: a cluster that has lost its quorum
    interval: 30s
    input_series:
      - {series: 'instar_raft_is_leader{job="c",instance="n1"}', values: '1 1 1 0x20'}
      - {series: 'instar_raft_is_leader{job="c",instance="n2"}', values: '0x23'}
    alert_rule_test:
      - {eval_time: 1m, alertname: InstarNoLeader, exp_alerts: []}
      - eval_time: 5m
        alertname: InstarNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: c}
            exp_annotations:
              summary: "Cluster c has no leader: changes are not possible, and failed instances are not replaced"
              action: "instar cluster status on any node shows the missing voters; traffic and instances continue"
  - name: a rollout that fails, counted by the leader of that moment
    interval: 1m
    input_series:
      - {series: 'instar_rollouts_total{job="c",instance="n1",service="shop",outcome="failed"}', values: '0 0 0 1 1 1 1x20'}
      - {series: 'instar_rollouts_total{job="c",instance="n2",service="shop",outcome="failed"}', values: '0x25'}
    alert_rule_test:
      - {eval_time: 2m, alertname: InstarRolloutFailed, exp_alerts: []}
      - eval_time: 5m
        alertname: InstarRolloutFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: c, service: shop, outcome: failed}
            exp_annotations:
              summary: "A rollout of shop did not succeed: failed"
              action: "the old revision serves; instar rollout show has the reason"
      - {eval_time: 25m, alertname: InstarRolloutFailed, exp_alerts: []}
  - name: a vulnerability that attackers use, and one that should be gone
    interval: 1m
    input_series:
      - {series: 'instar_vulnerabilities_exploited{job="c",instance="n1"}', values: '0x5 1x60 0x10'}
      - {series: 'instar_vulnerabilities_overdue{job="c",instance="n1"}', values: '0x80'}
    alert_rule_test:
      - {eval_time: 10m, alertname: InstarVulnerabilityExploited, exp_alerts: []}
      - eval_time: 30m
        alertname: InstarVulnerabilityExploited
        exp_alerts:
          - exp_labels: {severity: critical, job: c, instance: n1}
            exp_annotations:
              summary: "1 vulnerabilities in running services are exploited by attackers"
              action: "instar vulnerabilities lists them with the services and the fixed versions"
      - {eval_time: 70m, alertname: InstarVulnerabilityExploited, exp_alerts: []}
      - {eval_time: 70m, alertname: InstarVulnerabilityOverdue, exp_alerts: []}
  - name: a machine whose update has failed
    interval: 1m
    input_series:
      - {series: 'instar_machine_update_failed{job="c",instance="n1",node="n3"}', values: '0x5 1x14'}
    alert_rule_test:
      - {eval_time: 3m, alertname: InstarMachineNotUpdated, exp_alerts: []}
      - eval_time: 10m
        alertname: InstarMachineNotUpdated
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, node: n3}
            exp_annotations:
              summary: "The machine of node n3 could not be updated"
              action: "instar node show n3 has the reason; the node stays drained until instar node drain n3 -undo"
  - name: a service that has lost an instance, and one that has none
    interval: 1m
    input_series:
      - {series: 'instar_service_instances_wanted{job="c",instance="n1",service="shop"}', values: '3x20'}
      - {series: 'instar_service_instances_healthy{job="c",instance="n1",service="shop"}', values: '3 2x19'}
      - {series: 'instar_service_instances_wanted{job="c",instance="n1",service="off"}', values: '0x20'}
      - {series: 'instar_service_instances_healthy{job="c",instance="n1",service="off"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 10m
        alertname: InstarServiceDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, service: shop}
            exp_annotations:
              summary: "Service shop has only 2 healthy instances"
              action: "instar service show shop"
      - {eval_time: 10m, alertname: InstarServiceDown, exp_alerts: []}
  - name: a service whose only node is off for 48 seconds, and a new one that comes up
    interval: 15s
    input_series:
      - {series: 'instar_service_instances_wanted{job="c",instance="n1",service="shop"}', values: '1x20'}
      - {series: 'instar_service_instances_healthy{job="c",instance="n1",service="shop"}', values: '1 1 0 0 0 0 1x14'}
      - {series: 'instar_service_active_revision{job="c",instance="n1",service="shop"}', values: '3x20'}
      - {series: 'instar_service_instances_wanted{job="c",instance="n1",service="new"}', values: '1x20'}
      - {series: 'instar_service_instances_healthy{job="c",instance="n1",service="new"}', values: '0x20'}
      - {series: 'instar_service_active_revision{job="c",instance="n1",service="new"}', values: '0x20'}
    alert_rule_test:
      - eval_time: 60s
        alertname: InstarServiceDown
        exp_alerts:
          - exp_labels: {severity: critical, job: c, instance: n1, service: shop}
            exp_annotations:
              summary: "Service shop has no healthy instance that is reachable"
              action: "instar service show shop; instar events -service shop"
      - {eval_time: 120s, alertname: InstarServiceDown, exp_alerts: []}
  - name: a service without room
    interval: 30s
    input_series:
      - {series: 'instar_service_instances_unplaced{job="c",instance="n1",service="shop"}', values: '0 2x19'}
      - {series: 'instar_service_instances_unplaced{job="c",instance="n1",service="new"}', values: '0 1 1 0x17'}
    alert_rule_test:
      - eval_time: 5m
        alertname: InstarServiceWithoutRoom
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, service: shop}
            exp_annotations:
              summary: "There is no room for 2 instances of service shop"
              action: "instar status shows what is missing; repair or add nodes, or scale in"
  - name: a restored cluster that nobody has approved
    interval: 30s
    input_series:
      - {series: 'instar_recovery_waits_for_approval{job="c",instance="n1"}', values: '0 1x19'}
    alert_rule_test:
      - {eval_time: 30s, alertname: InstarRecoveryNotApproved, exp_alerts: []}
      - eval_time: 3m
        alertname: InstarRecoveryNotApproved
        exp_alerts:
          - exp_labels: {severity: critical, job: c}
            exp_annotations:
              summary: "Cluster c was restored and waits for approval; until then, instances are not changed"
              action: "instar recovery show, then instar recovery approve"
  - name: a follower behind the leader
    interval: 30s
    input_series:
      - {series: 'instar_raft_commit_index{job="c",instance="n1"}', values: '5000x20'}
      - {series: 'instar_raft_applied_index{job="c",instance="n1"}', values: '5000x20'}
      - {series: 'instar_raft_applied_index{job="c",instance="n2"}', values: '1000x20'}
    alert_rule_test:
      - eval_time: 5m
        alertname: InstarReplicaLags
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n2}
            exp_annotations:
              summary: "n2 is 4000 entries behind"
              action: "usually a slow disk or network; instar cluster status shows the lag"
  - name: a rollout that does not go on, and one that bakes
    interval: 1m
    input_series:
      - {series: 'instar_rollout_phase{job="c",instance="n1",service="shop",phase="verifying"}', values: '1x60'}
      - {series: 'instar_rollout_phase_start_timestamp_seconds{job="c",instance="n1",service="shop"}', values: '0x60'}
      - {series: 'instar_rollout_phase{job="c",instance="n1",service="slow",phase="baking"}', values: '1x60'}
      - {series: 'instar_rollout_phase_start_timestamp_seconds{job="c",instance="n1",service="slow"}', values: '0x60'}
    alert_rule_test:
      - {eval_time: 20m, alertname: InstarRolloutStuck, exp_alerts: []}
      - eval_time: 40m
        alertname: InstarRolloutStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, service: shop}
            exp_annotations:
              summary: "The rollout of shop has been in the same phase for 40m 0s"
              action: "instar status shows what it waits for"
  - name: a stream of the audit log that fails
    interval: 1m
    input_series:
      - {series: 'instar_audit_stream_failing{job="c",instance="n1",stream="siem"}', values: '0x5 1x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: InstarAuditStreamFails, exp_alerts: []}
      - eval_time: 20m
        alertname: InstarAuditStreamFails
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, stream: siem}
            exp_annotations:
              summary: "The audit log stream siem cannot reach its receiver"
              action: "instar audit stream list has the error"
  - name: snapshots that have stopped
    interval: 1m
    input_series:
      - {series: 'instar_snapshot_last_success_timestamp_seconds{job="c",instance="n1",schedule="hourly"}', values: '0x180'}
      - {series: 'instar_snapshot_interval_seconds{job="c",instance="n1",schedule="hourly"}', values: '3600x180'}
    alert_rule_test:
      - {eval_time: 2h, alertname: InstarSnapshotTooOld, exp_alerts: []}
      - eval_time: 140m
        alertname: InstarSnapshotTooOld
        exp_alerts:
          - exp_labels: {severity: critical, job: c, instance: n1, schedule: hourly}
            exp_annotations:
              summary: "The latest snapshot of the schedule hourly is 2h 20m 0s old"
              action: "instar snapshot save -to URL creates one now"
  - name: a service whose data is not saved
    interval: 1m
    input_series:
      - {series: 'instar_volume_snapshot_failing{job="c",instance="n1",service="redis"}', values: '0x10 1x60'}
    alert_rule_test:
      - {eval_time: 15m, alertname: InstarVolumeSnapshotFails, exp_alerts: []}
      - eval_time: 30m
        alertname: InstarVolumeSnapshotFails
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, service: redis}
            exp_annotations:
              summary: "The latest snapshot of the volumes of redis has failed"
              action: "instar volume snapshot list redis has the error"
  - name: a copy of volumes that falls behind
    interval: 1m
    input_series:
      - {series: 'instar_volume_copies_desired{job="c",instance="n1",service="db"}', values: '2x20'}
      - {series: 'instar_volume_copies_current{job="c",instance="n1",service="db"}', values: '2x10 1x10'}
    alert_rule_test:
      - {eval_time: 10m, alertname: InstarVolumeCopyBehind, exp_alerts: []}
      - eval_time: 15m
        alertname: InstarVolumeCopyBehind
        exp_alerts:
          - exp_labels: {severity: critical, job: c, instance: n1, service: db}
            exp_annotations:
              summary: "A copy of the volumes of db is missing, or older than max_loss"
              action: "instar status has the age of each copy, and the cause"
  - name: a copy of volumes that has differed
    interval: 1m
    input_series:
      - {series: 'instar_volume_copy_differences{job="c",instance="n1",service="db"}', values: '0x10 1x10'}
    alert_rule_test:
      - {eval_time: 10m, alertname: InstarVolumeCopyDiffered, exp_alerts: []}
      - eval_time: 15m
        alertname: InstarVolumeCopyDiffered
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, service: db}
            exp_annotations:
              summary: "A copy of the volumes of db has differed from them"
              action: "instar status names the files"
  - name: a policy that is not kept, and one that only observes
    interval: 1m
    input_series:
      - {series: 'instar_policy_violations{job="c",instance="n1",policy="own-images",level="deny"}', values: '2x180'}
      - {series: 'instar_policy_violations{job="c",instance="n1",policy="limits",level="observe"}', values: '2x180'}
    alert_rule_test:
      - {eval_time: 50m, alertname: InstarPolicyNotKept, exp_alerts: []}
      - eval_time: 70m
        alertname: InstarPolicyNotKept
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, policy: own-images, level: deny}
            exp_annotations:
              summary: "2 services violate the policy own-images"
              action: "instar policy violations lists them; change them, or add an exception"
  - name: a service that must run once, on a node that is down, while another node takes the lead
    interval: 30s
    input_series:
      - {series: 'instar_service_waits_for_node{job="c",instance="n1",service="db",node="n3"}', values: '_ _ 1 1 1 stale'}
      - {series: 'instar_service_waits_for_node{job="c",instance="n2",service="db",node="n3"}', values: '_ _ _ _ _ 1 1 1 1 stale'}
    alert_rule_test:
      - {eval_time: 90s, alertname: InstarServiceWaitsForNode, exp_alerts: []}
      - eval_time: 3m
        alertname: InstarServiceWaitsForNode
        exp_alerts:
          - exp_labels: {severity: critical, job: c, service: db, node: n3}
            exp_annotations:
              summary: "Service db waits for node n3, which is down: it must run once, or has a volume there"
              action: "repair the node; or make sure that it is off, then instar cluster remove n3"
      - {eval_time: 6m, alertname: InstarServiceWaitsForNode, exp_alerts: []}
  - name: a nightly task fails, and the next run succeeds; a migration that has failed is the rollout's business
    interval: 1m
    input_series:
      - {series: 'instar_task_next_timestamp_seconds{job="c",instance="n1",service="web",task="report"}', values: '90000x30'}
      - {series: 'instar_task_last_success_timestamp_seconds{job="c",instance="n1",service="web",task="report"}', values: '100x19 1200x10'}
      - {series: 'instar_task_last_failure_timestamp_seconds{job="c",instance="n1",service="web",task="report"}', values: '_ _ _ _ _ 300x30'}
      - {series: 'instar_task_last_failure_timestamp_seconds{job="c",instance="n1",service="web",task="migrate"}', values: '300x30'}
    alert_rule_test:
      - {eval_time: 4m, alertname: InstarTaskFailed, exp_alerts: []}
      - eval_time: 10m
        alertname: InstarTaskFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: c, service: web, task: report}
            exp_annotations:
              summary: "The last run of the scheduled task report of web has failed"
              action: "instar task logs web report; instar task run repeats it"
      - {eval_time: 25m, alertname: InstarTaskFailed, exp_alerts: []}
  - name: a run is missed because no node led, and the next leader notes it
    interval: 1m
    input_series:
      - {series: 'instar_task_missed_total{job="c",instance="n1",service="web",task="report"}', values: '4x5 stale'}
      - {series: 'instar_task_missed_total{job="c",instance="n2",service="web",task="report"}', values: '_x70 5x200'}
    alert_rule_test:
      - {eval_time: 5m, alertname: InstarTaskMissed, exp_alerts: []}
      - eval_time: 80m
        alertname: InstarTaskMissed
        exp_alerts:
          - exp_labels: {severity: warning, job: c, service: web, task: report}
            exp_annotations:
              summary: "The task report of web was due in the last two hours but has not started"
              action: "instar task list shows the reason; instar task run starts it now"
      - {eval_time: 250m, alertname: InstarTaskMissed, exp_alerts: []}
  - name: a task that is near its timeout
    interval: 1m
    input_series:
      - {series: 'instar_task_start_timestamp_seconds{job="c",instance="n1",service="web",task="report"}', values: '0x60'}
      - {series: 'instar_task_timeout_seconds{job="c",instance="n1",service="web",task="report"}', values: '3600x60'}
    alert_rule_test:
      - {eval_time: 47m, alertname: InstarTaskTakesLong, exp_alerts: []}
      - eval_time: 50m
        alertname: InstarTaskTakesLong
        exp_alerts:
          - exp_labels: {severity: warning, job: c, service: web, task: report}
            exp_annotations:
              summary: "The task report of web has run for 50m 0s and will be stopped at its timeout"
              action: "instar task logs web report -f shows its output; for the next run, declare a longer timeout"
  - name: an address with one holder, and then with two
    interval: 1m
    input_series:
      - {series: 'instar_address_held{job="c",instance="n1",address="public"}', values: '1x10'}
      - {series: 'instar_address_held{job="c",instance="n2",address="public"}', values: '0x4 1x5'}
    alert_rule_test:
      - {eval_time: 4m, alertname: InstarAddressHolders, exp_alerts: []}
      - eval_time: 8m
        alertname: InstarAddressHolders
        exp_alerts:
          - exp_labels: {severity: critical, job: c, address: public}
            exp_annotations:
              summary: "The floating address public has 2 holders instead of one"
              action: "instar status names them, and what to do"
  - name: a Git source that fails
    interval: 1m
    input_series:
      - {series: 'instar_source_failing{job="c",instance="n1",source="prod"}', values: '1x20'}
    alert_rule_test:
      - {eval_time: 10m, alertname: InstarSourceFails, exp_alerts: []}
      - eval_time: 16m
        alertname: InstarSourceFails
        exp_alerts:
          - exp_labels: {severity: warning, job: c, instance: n1, source: prod}
            exp_annotations:
              summary: "The cluster does not follow the Git source prod"
              action: "instar source show prod has the reason"
  - name: a problem without a rule of its own, and one with a rule
    interval: 1m
    input_series:
      - {series: 'instar_problem{code="disk_full",severity="critical",node="n1"}', values: '1x3'}
      - {series: 'instar_problem{code="node_down",severity="warning",node="n2"}', values: '1x3'}
    alert_rule_test:
      - eval_time: 2m
        alertname: InstarProblem
        exp_alerts:
          - exp_labels: {severity: critical, code: disk_full, node: n1}
            exp_annotations:
              summary: "The problem disk_full lasts"
              action: "instar status has the cause, and what to do"
