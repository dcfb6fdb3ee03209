# Alert rules for instar. Collect the metrics of every node, with one Prometheus job for each cluster. docs/operation/observability.md explains
# the metrics. alerts_test.yaml has tests of the rules.
groups:
  - name: instar-cluster
    rules:
      - alert: InstarNoLeader
        expr: max by (job) (instar_raft_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} has no leader: changes are not possible, and failed instances are not replaced"
          action: "instar cluster status on any node shows the missing voters; traffic and instances continue"
      - alert: InstarNodeNotReady
        expr: instar_node_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is behind the cluster, or has no leader"
          action: "request /readyz with the token of a viewer; the response has the reason"
      - alert: InstarNodeUnreachable
        expr: max by (job, node) (instar_node_state{state="unreachable"}) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} sends no heartbeats"
          action: "its instances get no requests; check the machine and its network"
      - alert: InstarNodeDown
        expr: max by (job, node) (instar_node_state{state="down"}) == 1
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.node }} is down; its instances are replaced elsewhere"
          action: "repair it, or remove it: instar cluster remove {{ $labels.node }}"
      - alert: InstarNodeStaysShutDown
        expr: max by (job, node) (instar_node_state{state="shut_down"}) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "Node {{ $labels.node }} was shut down, and has not returned"
          action: "start its machine, or remove it: instar cluster remove {{ $labels.node }}"
      - alert: InstarHeartbeatsNotTaken
        expr: instar_heartbeat_acknowledged_age_seconds > 10
        for: 30s
        labels: {severity: warning}
        annotations:
          summary: "No leader accepts the heartbeats of {{ $labels.instance }}"
          action: "it does not use cluster-scoped targets until then; check its network connection to the other nodes"
      - alert: InstarReplicaLags
        expr: max by (job) (instar_raft_commit_index) - on (job) group_right () instar_raft_applied_index > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is {{ $value }} entries behind"
          action: "usually a slow disk or network; instar cluster status shows the lag"
      - alert: InstarElections
        expr: changes(instar_raft_term[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "Leadership has changed {{ $value }} times in 15 minutes"
          action: "check the disks of the voters, and packet loss between them"
      - alert: InstarCertificateExpires
        expr: >
          instar_certificate_expiry_timestamp_seconds{certificate="node"} - time() < 14 * 86400
          or instar_certificate_expiry_timestamp_seconds{certificate="ca"} - time() < 90 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          action: "certificates of nodes are renewed automatically and earlier; the log of the node has the reason"
      - alert: InstarHostCertificateFails
        expr: instar_host_certificate_failures > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "There is no new certificate for {{ $labels.host }} after {{ $value }} attempts"
          action: "instar certificate show {{ $labels.host }} has the authority's reason"
      - alert: InstarHostCertificateExpired
        expr: instar_host_certificate_expiry_timestamp_seconds > 0 and instar_host_certificate_expiry_timestamp_seconds < time()
        labels: {severity: critical}
        annotations:
          summary: "The certificate for {{ $labels.host }} has expired"
          action: "instar certificate show {{ $labels.host }} says why it was not renewed"
      - alert: InstarRecoveryNotApproved
        expr: max by (job) (instar_recovery_waits_for_approval) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.job }} was restored and waits for approval; until then, instances are not changed"
          action: "instar recovery show, then instar recovery approve"
      - alert: InstarRecoveryWaits
        expr: max by (job) (instar_recovery_active) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The recovery of a restored cluster is not complete"
          action: "instar recovery show, then instar recovery approve"

  - name: instar-store
    rules:
      - alert: InstarBackPressure
        expr: rate(instar_store_refused_total[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects writes because too many are waiting"
          action: "see InstarSlowCommits; clients repeat rejected writes"
      - alert: InstarSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(instar_store_commit_duration_seconds_bucket[5m]))) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One of 100 commits takes more than {{ $value | humanizeDuration }}"
          action: "check the disks of the leader and of the other voters"
      - alert: InstarStateFileLags
        expr: instar_store_pending_bytes > 24 * 1024 * 1024
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The state file of {{ $labels.instance }} is {{ $value | humanize1024 }}B behind"
          action: "its disk is too slow; from 32 MiB on, new changes wait for it"

  - name: instar-services
    rules:
      - alert: InstarServiceDown
        expr: instar_service_instances_healthy == 0 and instar_service_instances_wanted > 0 and instar_service_active_revision > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Service {{ $labels.service }} has no healthy instance that is reachable"
          action: "instar service show {{ $labels.service }}; instar events -service {{ $labels.service }}"
      - alert: InstarServiceDegraded
        expr: instar_service_instances_healthy < instar_service_instances_wanted
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Service {{ $labels.service }} has only {{ $value }} healthy instances"
          action: "instar service show {{ $labels.service }}"
      - alert: InstarServiceWithoutRoom
        expr: instar_service_instances_unplaced > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "There is no room for {{ $value }} instances of service {{ $labels.service }}"
          action: "instar status shows what is missing; repair or add nodes, or scale in"
      - alert: InstarServiceWaitsForNode
        expr: max by (job, service, node) (instar_service_waits_for_node) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Service {{ $labels.service }} waits for node {{ $labels.node }}, which is down: it must run once, or has a volume there"
          action: "repair the node; or make sure that it is off, then instar cluster remove {{ $labels.node }}"
      - alert: InstarTaskFailed
        expr: >
          max by (job, service, task) (instar_task_last_failure_timestamp_seconds and on (job, instance, service, task) instar_task_next_timestamp_seconds)
          unless max by (job, service, task) (instar_task_last_success_timestamp_seconds) > max by (job, service, task) (instar_task_last_failure_timestamp_seconds)
        labels: {severity: warning}
        annotations:
          summary: "The last run of the scheduled task {{ $labels.task }} of {{ $labels.service }} has failed"
          action: "instar task logs {{ $labels.service }} {{ $labels.task }}; instar task run repeats it"
      - alert: InstarTaskMissed
        expr: >
          max by (job, service, task) (instar_task_missed_total)
          > min by (job, service, task) (min_over_time(instar_task_missed_total[2h]))
        labels: {severity: warning}
        annotations:
          summary: "The task {{ $labels.task }} of {{ $labels.service }} was due in the last two hours but has not started"
          action: "instar task list shows the reason; instar task run starts it now"
      - alert: InstarTaskTakesLong
        expr: >
          max by (job, service, task) (time() - instar_task_start_timestamp_seconds)
          > 0.8 * max by (job, service, task) (instar_task_timeout_seconds)
        labels: {severity: warning}
        annotations:
          summary: "The task {{ $labels.task }} of {{ $labels.service }} has run for {{ $value | humanizeDuration }} and will be stopped at its timeout"
          action: "instar task logs {{ $labels.service }} {{ $labels.task }} -f shows its output; for the next run, declare a longer timeout"
      - alert: InstarInstancesFail
        expr: sum by (job, service) (increase(instar_instance_failures_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "Instances of {{ $labels.service }} keep failing"
          action: "instar events -service {{ $labels.service }} shows the reasons"
      - alert: InstarRolloutFailed
        expr: sum by (job, service, outcome) (increase(instar_rollouts_total{outcome=~"failed|rolled_back"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A rollout of {{ $labels.service }} did not succeed: {{ $labels.outcome }}"
          action: "the old revision serves; instar rollout show has the reason"
      - alert: InstarRolloutStuck
        expr: >
          time() - instar_rollout_phase_start_timestamp_seconds > 1800
          and on (job, instance, service) instar_rollout_phase{phase=~"provisioning|verifying|switching|rolling_back"} == 1
        labels: {severity: warning}
        annotations:
          summary: "The rollout of {{ $labels.service }} has been in the same phase for {{ $value | humanizeDuration }}"
          action: "instar status shows what it waits for"
      - alert: InstarRouteLags
        expr: instar_route_targets_lagging > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} traffic targets have not confirmed the route {{ $labels.route }}"
          action: "instar route show {{ $labels.route }} shows them with the reason"
      - alert: InstarRouteWithoutTarget
        expr: instar_route_targets == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No healthy traffic target serves the route {{ $labels.route }}"
          action: "instar driver list, and the log of the traffic driver"
      - alert: InstarRouteWithoutEndpoint
        expr: instar_route_endpoints == 0 and on (job, instance, service) instar_service_instances_wanted > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The route {{ $labels.route }} has no instance"
          action: "instar service show {{ $labels.service }}"

  - name: instar-node
    rules:
      - alert: InstarMachineNeedsRestart
        expr: instar_machine_restart_needed == 1
        for: 7d
        labels: {severity: warning}
        annotations:
          summary: "The machine of node {{ $labels.node }} has needed a restart for a week"
          action: "instar node show {{ $labels.node }} has the reason; instar patch run -nodes {{ $labels.node }} updates and restarts it"
      - alert: InstarMachineNotUpdated
        expr: instar_machine_update_failed == 1
        labels: {severity: warning}
        annotations:
          summary: "The machine of node {{ $labels.node }} could not be updated"
          action: "instar node show {{ $labels.node }} has the reason; the node stays drained until instar node drain {{ $labels.node }} -undo"
      - alert: InstarDriverNotHealthy
        expr: instar_driver_healthy == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.kind }} {{ $labels.driver }} {{ $labels.target }} on {{ $labels.instance }} is not healthy"
          action: "instar node show has the reason; the log of the driver is in the data directory of the node"
      - alert: InstarDriverDies
        expr: increase(instar_driver_failures_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "The driver {{ $labels.driver }} on {{ $labels.instance }} keeps crashing or hanging"
          action: "instar debug collects its log"
      - alert: InstarPolicyNotKept
        expr: instar_policy_violations{level="deny"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} services violate the policy {{ $labels.policy }}"
          action: "instar policy violations lists them; change them, or add an exception"
      - alert: InstarVulnerabilityExploited
        expr: instar_vulnerabilities_exploited > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} vulnerabilities in running services are exploited by attackers"
          action: "instar vulnerabilities lists them with the services and the fixed versions"
      - alert: InstarVulnerabilityOverdue
        expr: instar_vulnerabilities_overdue > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} vulnerabilities in running services have exceeded their deadline"
          action: "instar vulnerabilities lists them; patch the services, or accept the vulnerabilities for a while"
      - alert: InstarBackupFails
        expr: instar_backup_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The latest job to {{ $labels.action }} backups has failed"
          action: "instar backup status has the error"
      - alert: InstarBackupOverdue
        expr: time() > instar_backup_deadline_timestamp_seconds
        labels: {severity: critical}
        annotations:
          summary: "A complete backup is overdue"
          action: "instar backup status shows the latest jobs"
      - alert: InstarSnapshotsFail
        expr: instar_snapshot_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The snapshot schedule {{ $labels.schedule }} fails"
          action: "instar snapshot schedule list has the error"
      - alert: InstarSnapshotTooOld
        expr: time() - instar_snapshot_last_success_timestamp_seconds > 2 * instar_snapshot_interval_seconds + 600
        labels: {severity: critical}
        annotations:
          summary: "The latest snapshot of the schedule {{ $labels.schedule }} is {{ $value | humanizeDuration }} old"
          action: "instar snapshot save -to URL creates one now"
      - alert: InstarVolumeSnapshotFails
        expr: instar_volume_snapshot_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The latest snapshot of the volumes of {{ $labels.service }} has failed"
          action: "instar volume snapshot list {{ $labels.service }} has the error"
      - alert: InstarVolumeCopyBehind
        expr: instar_volume_copies_current < instar_volume_copies_desired
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A copy of the volumes of {{ $labels.service }} is missing, or older than max_loss"
          action: "instar status has the age of each copy, and the cause"
      - alert: InstarVolumeCopyDiffered
        expr: instar_volume_copy_differences > 0
        labels: {severity: warning}
        annotations:
          summary: "A copy of the volumes of {{ $labels.service }} has differed from them"
          action: "instar status names the files"
      - alert: InstarAuditStreamFails
        expr: instar_audit_stream_failing == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The audit log stream {{ $labels.stream }} cannot reach its receiver"
          action: "instar audit stream list has the error"
      - alert: InstarAddressHolders
        expr: sum by (job, address) (instar_address_held) != 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The floating address {{ $labels.address }} has {{ $value }} holders instead of one"
          action: "instar status names them, and what to do"
      - alert: InstarProblem # it keeps the label severity of the metric
        expr: >
          instar_problem{code!~"crash_loop|unhealthy|instance_unreachable|not_serving|no_room|waits_for_node|task_.*|source_fails|address|copy_.*|volume_snapshot|backup_fails|backup_overdue|vulnerabilities|audit_stream|node_down|node_certificate|driver|machine|single_voter|maintenance"}
        annotations:
          summary: "The problem {{ $labels.code }} lasts"
          action: "instar status has the cause, and what to do"
      - alert: InstarSourceFails
        expr: instar_source_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster does not follow the Git source {{ $labels.source }}"
          action: "instar source show {{ $labels.source }} has the reason"
      - alert: InstarAPIErrors
        expr: sum by (job, instance) (rate(instar_api_requests_total{code=~"5.."}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} answers requests with internal errors"
          action: "503 means that there is no leader; otherwise see its log"
      - alert: InstarRefusals
        expr: sum by (job, instance, reason) (rate(instar_api_refusals_total[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects more than one request per second: {{ $labels.reason }}"
          action: "its log names the clients; a token may have expired, or this is an attack"
