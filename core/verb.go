package core

import "slices"

// Verb is the name of an action in the log. Records keep it for ever and auditors search for it, so the text of a verb
// never changes.
type Verb string

// By returns the Meta of a transaction with this verb. reason may be empty.
func (v Verb) By(principal, reason string) Meta {
	return Meta{Principal: principal, Verb: string(v), Reason: reason}
}

// WithVerb returns m with another verb.
func (m Meta) WithVerb(v Verb) Meta {
	m.Verb = string(v)
	return m
}

// HasVerb reports whether the verb of m is one of verbs.
func (m Meta) HasVerb(verbs ...Verb) bool { return slices.Contains(verbs, Verb(m.Verb)) }

// Services, their instances and their routes.
const (
	VerbServiceApply         Verb = "service.apply"
	VerbServiceDelete        Verb = "service.delete" // an operator's command
	VerbServiceMaintenance   Verb = "service.maintenance"
	VerbServicePatch         Verb = "service.patch"
	VerbServicePatchObserve  Verb = "service.patch.observe"
	VerbServiceRebalance     Verb = "service.rebalance"
	VerbServiceRemove        Verb = "service.remove" // its instances and routes are gone
	VerbServiceRestart       Verb = "service.restart"
	VerbServiceRetire        Verb = "service.retire" // its warm revision ends early
	VerbServiceRollback      Verb = "service.rollback"
	VerbServiceScale         Verb = "service.scale"
	VerbServiceScaleObserve  Verb = "service.scale.observe"
	VerbServiceScaleOverride Verb = "service.scale.override"
	VerbServiceScaleResume   Verb = "service.scale.resume"
	VerbServiceUpdate        Verb = "service.update"
	VerbInstanceCreate       Verb = "instance.create"
	VerbInstanceDestroy      Verb = "instance.destroy"
	VerbInstanceDrain        Verb = "instance.drain"
	VerbInstanceForget       Verb = "instance.forget"
	VerbInstanceInterrupt    Verb = "instance.interrupt"
	VerbInstanceRepave       Verb = "instance.repave"
	VerbInstanceReplace      Verb = "instance.replace"
	VerbInstanceRollCall     Verb = "instance.roll_call" // before a member of an ensemble stops
	VerbInstanceStart        Verb = "instance.start"
	VerbRouteRemove          Verb = "route.remove"
	VerbRouteUpdate          Verb = "route.update"
	VerbAgentReport          Verb = "agent.report"
	VerbProblemObserve       Verb = "problem.observe"
	VerbStatusCollect        Verb = "status.collect"
)

// Rollouts.
const (
	VerbRolloutAbort         Verb = "rollout.abort"
	VerbRolloutApprove       Verb = "rollout.approve"
	VerbRolloutAwaitApproval Verb = "rollout.await_approval"
	VerbRolloutBake          Verb = "rollout.bake"
	VerbRolloutCanary        Verb = "rollout.canary"
	VerbRolloutCollect       Verb = "rollout.collect"
	VerbRolloutContinue      Verb = "rollout.continue"
	VerbRolloutFail          Verb = "rollout.fail"
	VerbRolloutJudge         Verb = "rollout.judge"
	VerbRolloutPause         Verb = "rollout.pause"
	VerbRolloutPromote       Verb = "rollout.promote"
	VerbRolloutReject        Verb = "rollout.reject"
	VerbRolloutResume        Verb = "rollout.resume"
	VerbRolloutRetire        Verb = "rollout.retire"
	VerbRolloutRollBack      Verb = "rollout.roll_back"
	VerbRolloutRolledBack    Verb = "rollout.rolled_back"
	VerbRolloutStep          Verb = "rollout.step"
	VerbRolloutSucceed       Verb = "rollout.succeed"
	VerbRolloutSuspend       Verb = "rollout.suspend"
	VerbRolloutSwitch        Verb = "rollout.switch"
	VerbRolloutVerify        Verb = "rollout.verify"
)

// Environments.
const (
	VerbEnvironmentCopy        Verb = "environment.copy"
	VerbEnvironmentRemove      Verb = "environment.remove"
	VerbEnvironmentRollback    Verb = "environment.rollback"  // an operator's command
	VerbEnvironmentRollingBack Verb = "environment.roll_back" // a member's rollout has failed
	VerbEnvironmentSwitch      Verb = "environment.switch"
	VerbEnvironmentUpdate      Verb = "environment.update"
	VerbEnvironmentVerify      Verb = "environment.verify"
)

// Tasks.
const (
	VerbTaskBegin       Verb = "task.begin"
	VerbTaskCancel      Verb = "task.cancel"
	VerbTaskCancelled   Verb = "task.cancelled"
	VerbTaskCollect     Verb = "task.collect"
	VerbTaskFailed      Verb = "task.failed"
	VerbTaskInterrupted Verb = "task.interrupted"
	VerbTaskPause       Verb = "task.pause"
	VerbTaskResume      Verb = "task.resume"
	VerbTaskRun         Verb = "task.run"
	VerbTaskSucceed     Verb = "task.succeed"
	VerbTaskUpdate      Verb = "task.update"
)

// Nodes and their leases.
const (
	VerbNodeDown        Verb = "node.down"
	VerbNodeDrain       Verb = "node.drain"
	VerbNodeReady       Verb = "node.ready"
	VerbNodeSettings    Verb = "node.settings"
	VerbNodeStatus      Verb = "node.status"
	VerbNodeUndrain     Verb = "node.undrain"
	VerbNodeUnreachable Verb = "node.unreachable"
	VerbLeaseFollow     Verb = "lease.follow"
	VerbLeaseGive       Verb = "lease.give"
	VerbLeaseTake       Verb = "lease.take"
)

// The cluster and its members.
const (
	VerbClusterAuthority Verb = "cluster.authority"
	VerbClusterBury      Verb = "cluster.bury"
	VerbClusterCARetire  Verb = "cluster.ca.retire"
	VerbClusterCASign    Verb = "cluster.ca.sign"
	VerbClusterCATrust   Verb = "cluster.ca.trust"
	VerbClusterCertify   Verb = "cluster.certify"
	VerbClusterInit      Verb = "cluster.init"
	VerbClusterJoin      Verb = "cluster.join"
	VerbClusterLeave     Verb = "cluster.leave"
	VerbClusterMove      Verb = "cluster.move"
	VerbClusterPrune     Verb = "cluster.prune"
	VerbClusterForked    Verb = "cluster.forked"
	VerbClusterRejoined  Verb = "cluster.rejoined"
	VerbClusterRaise     Verb = "cluster.raise"
	VerbClusterRecover   Verb = "cluster.recover"
	VerbClusterRemove    Verb = "cluster.remove"
	VerbClusterRemoved   Verb = "cluster.removed"
	VerbClusterRenew     Verb = "cluster.renew"
	VerbClusterRestored  Verb = "cluster.restored"
	VerbClusterRotate    Verb = "cluster.rotate"
	VerbJoinTokenCreate  Verb = "join_token.create"
	VerbJoinTokenRevoke  Verb = "join_token.revoke"
)

// Secrets and access.
const (
	VerbSecretRecoveryKey Verb = "secret.recovery-key"
	VerbSecretRemove      Verb = "secret.remove"
	VerbSecretRotate      Verb = "secret.rotate"
	VerbSecretSet         Verb = "secret.set"
	VerbSessionExec       Verb = "session.exec"
	VerbSessionForward    Verb = "session.forward"
	VerbSessionOpen       Verb = "session.open"
	VerbTokenCreate       Verb = "token.create"
	VerbTokenRevoke       Verb = "token.revoke"
)

// The verbs of floating addresses.
const (
	VerbAddressRemove Verb = "address.remove"
	VerbAddressResume Verb = "address.resume"
)

// The verbs of targets.
const (
	VerbTargetAccept Verb = "target.accept"
	VerbTargetGiveUp Verb = "target.give-up"
	VerbTargetResume Verb = "target.resume"
)

// Backups in a restic repository.
const (
	VerbBackupAdvance    Verb = "backup.advance" // a transfer has reached its next state
	VerbBackupCancel     Verb = "backup.cancel"
	VerbBackupCheck      Verb = "backup.check"
	VerbBackupCreate     Verb = "backup.create"
	VerbBackupDone       Verb = "backup.done"
	VerbBackupDrill      Verb = "backup.drill"
	VerbBackupFailed     Verb = "backup.failed"
	VerbBackupInit       Verb = "backup.init"
	VerbBackupRehearse   Verb = "backup.rehearse"
	VerbBackupRemove     Verb = "backup.remove"
	VerbBackupReport     Verb = "backup.report" // of a node
	VerbBackupRestore    Verb = "backup.restore"
	VerbBackupResume     Verb = "backup.resume"
	VerbBackupSchedule   Verb = "backup.schedule"
	VerbBackupUnschedule Verb = "backup.unschedule"
)

// Data that leaves the cluster.
const (
	VerbDownloadBackup      Verb = "download.backup" // a file of a backup
	VerbDownloadDiagnostics Verb = "download.diagnostics"
	VerbDownloadExport      Verb = "download.export" // of the audit log
	VerbDownloadReport      Verb = "download.report"
	VerbDownloadSnapshot    Verb = "download.snapshot"
)

// Checkpoints, snapshots, and the recovery after a restore.
const (
	VerbCheckpointCreate  Verb = "checkpoint.create"
	VerbCheckpointDelete  Verb = "checkpoint.delete"
	VerbCheckpointRestore Verb = "checkpoint.restore"
	VerbRecoveryApprove   Verb = "recovery.approve"
	VerbRecoveryEnd       Verb = "recovery.end"
	VerbRecoveryMoved     Verb = "recovery.moved"
	VerbRecoveryPrepare   Verb = "recovery.prepare"
	VerbScheduleDelete    Verb = "schedule.delete"
	VerbScheduleFailed    Verb = "schedule.failed"
	VerbSchedulePut       Verb = "schedule.put"
	VerbScheduleRan       Verb = "schedule.ran"
	VerbSnapshotDrill     Verb = "snapshot.drill"
	VerbSnapshotRepair    Verb = "snapshot.repair" // an operator accepts the loss of records
	VerbSnapshotRestore   Verb = "snapshot.restore"
)

// Volumes.
const (
	VerbVolumeAccept         Verb = "volume.accept"
	VerbVolumeCopies         Verb = "volume.copies"
	VerbVolumeFailed         Verb = "volume.failed"
	VerbVolumeFailedOver     Verb = "volume.failover.done"
	VerbVolumeFailover       Verb = "volume.failover"
	VerbVolumeForget         Verb = "volume.forget"
	VerbVolumeLossAccept     Verb = "volume.loss.accept"
	VerbVolumeMove           Verb = "volume.move"
	VerbVolumeMoveCancel     Verb = "volume.move.cancel"
	VerbVolumeMoved          Verb = "volume.moved"
	VerbVolumePrepare        Verb = "volume.prepare"
	VerbVolumeReady          Verb = "volume.ready"
	VerbVolumeRemove         Verb = "volume.remove"
	VerbVolumeRename         Verb = "volume.rename"
	VerbVolumeRestore        Verb = "volume.restore"
	VerbVolumeRestored       Verb = "volume.restored"
	VerbVolumeRestoring      Verb = "volume.restoring"
	VerbVolumeReverted       Verb = "volume.reverted"
	VerbVolumeSave           Verb = "volume.save"
	VerbVolumeSaved          Verb = "volume.saved"
	VerbVolumeSend           Verb = "volume.send"
	VerbVolumeSnapshot       Verb = "volume.snapshot"
	VerbVolumeSnapshotRemove Verb = "volume.snapshot.remove"
	VerbVolumeUpdate         Verb = "volume.update"
	VerbVolumeVerify         Verb = "volume.verify"
)

// Patches, SBOMs and vulnerabilities.
const (
	VerbAdvisoriesAssess       Verb = "advisories.assess"
	VerbAdvisoriesCompare      Verb = "advisories.compare"
	VerbAdvisoriesFail         Verb = "advisories.fail"
	VerbAdvisoriesImport       Verb = "advisories.import"
	VerbAdvisoriesRefresh      Verb = "advisories.refresh"
	VerbAdvisoriesRemove       Verb = "advisories.remove"
	VerbSBOMFail               Verb = "bill.fail"
	VerbSBOMForget             Verb = "bill.forget"
	VerbSBOMImport             Verb = "bill.import"
	VerbSBOMLose               Verb = "bill.lose"
	VerbSBOMMake               Verb = "bill.make"
	VerbMachineReport          Verb = "machine.report"
	VerbPatchAdvance           Verb = "patch.advance"
	VerbPatchCancel            Verb = "patch.cancel"
	VerbPatchRollOut           Verb = "patch.roll_out"
	VerbPatchRun               Verb = "patch.run"
	VerbPatchStart             Verb = "patch.start"
	VerbVulnerabilityAccept    Verb = "vulnerability.accept"
	VerbVulnerabilityDeadlines Verb = "vulnerability.deadlines"
	VerbVulnerabilityEnd       Verb = "vulnerability.end"
	VerbVulnerabilityExclude   Verb = "vulnerability.exclude"
	VerbVulnerabilityReopen    Verb = "vulnerability.reopen"
)

// Policies.
const (
	VerbPolicyApply   Verb = "policy.apply"
	VerbPolicyDelete  Verb = "policy.delete"
	VerbPolicyEnd     Verb = "policy.end"
	VerbPolicyExcept  Verb = "policy.except"
	VerbPolicyObserve Verb = "policy.observe"
	VerbPolicyRefuse  Verb = "policy.refuse"
	VerbPolicyRevoke  Verb = "policy.revoke"
)

// Git sources.
const (
	VerbSourceAdvance Verb = "source.advance"
	VerbSourceDelete  Verb = "source.delete"
	VerbSourceObserve Verb = "source.observe"
	VerbSourcePause   Verb = "source.pause"
	VerbSourcePrune   Verb = "source.prune"
	VerbSourcePut     Verb = "source.put"
	VerbSourceRefuse  Verb = "source.refuse"
	VerbSourceResume  Verb = "source.resume"
	VerbSourceSync    Verb = "source.sync"
)

// Certificates of routes.
const (
	VerbCertificateAnswer     Verb = "certificate.answer"
	VerbCertificateFail       Verb = "certificate.fail"
	VerbCertificateForget     Verb = "certificate.forget"
	VerbCertificateIssue      Verb = "certificate.issue"
	VerbCertificateOrder      Verb = "certificate.order"
	VerbCertificatePlan       Verb = "certificate.plan"
	VerbCertificateRegister   Verb = "certificate.register"
	VerbCertificateRenew      Verb = "certificate.renew"
	VerbCertificateUnregister Verb = "certificate.unregister"
)

// Streams of the audit log.
const (
	VerbStreamDelete Verb = "stream.delete"
	VerbStreamFailed Verb = "stream.failed"
	VerbStreamPut    Verb = "stream.put"
	VerbStreamSent   Verb = "stream.sent"
)
