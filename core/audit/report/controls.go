package report

// Framework is a catalogue of controls, with the evidence of instar for each. This file has all catalogues. The numbers
// are from the catalogue, and the texts are ours, because the catalogues must not be copied.
type Framework struct {
	ID, Name string
	Source   string
	Controls []Control
	Silent   []Silence
}

// Control is a control that instar has evidence for.
type Control struct {
	ID     string   `json:"id"`
	About  string   `json:"about"`
	Topics []string `json:"evidence"` // ids of topics
	Shows  string   `json:"shows"`
	// Open is what the evidence does not show, for an auditor to check elsewhere.
	Open string `json:"open"`
}

// Silence lists the controls for which instar has no evidence.
type Silence struct {
	IDs string `json:"controls"`
	Why string `json:"why"`
}

// Frameworks are all that reports can be made for.
var Frameworks = []Framework{
	{
		ID: "soc2", Name: "SOC 2",
		Source: "AICPA, TSP section 100: 2017 Trust Services Criteria, with the points of focus revised in 2022",
		Controls: []Control{
			{
				"CC5.2", "Controls over technology",
				[]string{"policies", "refusals", "exceptions"},
				"Rules for services are declared, versioned and evaluated before every change. Those of the level deny refuse it.",
				"Whether these rules are the right ones for your risks.",
			},
			{
				"CC6.1", "Logical access",
				[]string{"tokens", "members", "certificates", "downloads"},
				"Every access over the network needs a token or a certificate with a role. The tables have all that " +
					"were valid in the period.",
				"Administrators at the nodes themselves: they are accounts of the operating system.",
			},
			{
				"CC6.2", "Giving and ending access",
				[]string{"tokens"},
				"Who made each token, when, for how long, and who ended it.",
				"Whether the person behind a token was still entitled: compare the list with that of your staff.",
			},
			{
				"CC6.3", "Roles and least privilege",
				[]string{"tokens"},
				"The role of each token, and the services that it is limited to.",
				"Whether a role fits the duties of its holder.",
			},
			{
				"CC6.6", "Protection against outsiders",
				[]string{"members", "certificates"},
				"Machines are members by a join token and a certificate of the cluster's own authority. Connections " +
					"between them are mutual TLS.",
				"Firewalls and networks around the cluster.",
			},
			{
				"CC6.8", "Unauthorized software",
				[]string{"policies", "refusals", "violations"},
				"Artifacts are pinned by digest. Policies can limit registries and demand signatures; what they " +
					"refused and found is listed.",
				"Software that was installed on the machines by other means.",
			},
			{
				"CC7.1", "Finding changes of configuration",
				[]string{"violations", "changes", "settings", "vulnerabilities", "unknown", "triage", "advisories"},
				"What runs is compared with the policies on each change and once a minute, and with the advisories " +
					"as soon as they are imported.",
				"Vulnerabilities that no imported advisory knows, and those of the machines' operating systems.",
			},
			{
				"CC7.4", "Response to incidents",
				[]string{"rollouts", "restores"},
				"Changes that failed and were rolled back, and restores of the cluster, with times and causes.",
				"How users were informed, and what was learnt.",
			},
			{
				"CC7.5", "Recovery from incidents",
				[]string{"restores", "backup_tests", "drills"},
				"Restores and drills, with what was restored and how long it took.",
				"Data that your services keep outside of their volumes.",
			},
			{
				"CC8.1", "Changes",
				[]string{"changes", "rollouts", "settings", "policies", "refusals", "exceptions"},
				"Every change of a service: who, when, why, which policies were evaluated, and how its rollout " +
					"ended. New revisions are verified before they get traffic.",
				"Reviews of source code, and approvals outside of instar. A policy can demand the number of a ticket " +
					"as the reason.",
			},
			{
				"A1.1", "Capacity",
				[]string{"scaling"},
				"Decisions of automatic scaling, with the measurement behind each.",
				"Capacity of the machines and of what your services depend on.",
			},
			{
				"A1.2", "Backups and recovery infrastructure",
				[]string{"backups", "snapshots", "members"},
				"Backups and scheduled snapshots, those that failed, and the nodes of the cluster.",
				"Data outside of volumes or in excluded ones, and the places where machines stand.",
			},
			{
				"A1.3", "Tests of recovery",
				[]string{"backup_tests", "drills"},
				"Checks and restores of backups, and drills that restored a snapshot into a scratch directory.",
				"Tests of your recovery plan with people.",
			},
		},
		Silent: []Silence{
			{
				"CC1, CC2, CC3, CC4, CC5.1, CC5.3",
				"They are about your organization: governance, communication, risks, monitoring of controls, procedures.",
			},
			{"CC6.4, CC6.5", "Buildings and devices."},
			{"CC6.7", "instar does not see what data your services send or store."},
			{"CC7.2, CC7.3", "Security events are judged by people and by systems that see more than instar."},
			{"CC9", "Insurance, business partners and suppliers."},
			{"C1, PI1, P1 to P8", "Confidentiality, processing integrity and privacy are about the data of your services."},
		},
	},
	{
		ID: "iso27001", Name: "ISO/IEC 27001:2022, Annex A",
		Source: "ISO/IEC 27001:2022, Annex A (controls 5.1 to 8.34; ISO/IEC 27002:2022 explains them)",
		Controls: []Control{
			{
				"5.15", "Access control",
				[]string{"tokens", "members"},
				"Every access over the network needs a token or a certificate with a role.",
				"Administrators at the nodes themselves: they are accounts of the operating system.",
			},
			{
				"5.16", "Identities",
				[]string{"tokens", "certificates"},
				"Every record names who made it. Tokens and certificates have a name of their own.",
				"Which person is behind a name.",
			},
			{
				"5.18", "Access rights and their review",
				[]string{"tokens"},
				"All tokens that were valid in the period, with role, end, and who made and ended them.",
				"Whether the list was reviewed, and whether each is still needed.",
			},
			{
				"5.28", "Collecting evidence",
				[]string{"changes"},
				"The log is complete and cannot be changed unseen; this report carries its proofs.",
				"Evidence from other systems.",
			},
			{
				"5.30", "Readiness of technology for continuity",
				[]string{"backup_tests", "drills", "restores", "members"},
				"Drills and restores, with how long they took.",
				"Your goals for recovery, and data outside of volumes.",
			},
			{
				"5.33", "Protection of records",
				[]string{"restores"},
				"Records are kept for ever in a Merkle tree with signed checkpoints. A restore is a record itself.",
				"Whether checkpoints are kept outside of the cluster.",
			},
			{
				"5.36", "Keeping to policies",
				[]string{"policies", "violations", "exceptions"},
				"Which policies were in force, which services broke them and for how long, and who allowed it.",
				"Policies that are not declared in instar.",
			},
			{
				"8.2", "Privileged access",
				[]string{"tokens"},
				"Tokens with the roles admin and operator.",
				"Root on the machines.",
			},
			{
				"8.5", "Authentication",
				[]string{"tokens", "certificates"},
				"Secrets are random and only their digests are stored; nodes have certificates that expire.",
				"How people keep their tokens.",
			},
			{
				"8.6", "Capacity",
				[]string{"scaling"},
				"Decisions of automatic scaling, with the measurement behind each.",
				"Capacity of the machines and of what your services depend on.",
			},
			{
				"8.8", "Technical vulnerabilities",
				[]string{"vulnerabilities", "unknown", "derived", "triage", "advisories"},
				"Which services had known vulnerabilities, for how long, and which were accepted by whom. The age of " +
					"the advisories is listed.",
				"Vulnerabilities that no imported advisory knows, and those of the machines' operating systems.",
			},
			{
				"8.9", "Configuration",
				[]string{"changes", "settings", "policies", "violations"},
				"Services are declared. A revision never changes, and what runs is compared with policies.",
				"Configuration of the operating systems.",
			},
			{
				"8.13", "Backups",
				[]string{"backups", "backup_tests", "snapshots", "drills"},
				"Backups and scheduled snapshots, those that failed, and checks, restores and drills with them.",
				"Data outside of volumes or in excluded ones.",
			},
			{
				"8.14", "Redundancy",
				[]string{"members"},
				"The nodes of the cluster.",
				"Power, networks and places.",
			},
			{
				"8.15", "Logging",
				[]string{"changes", "downloads"},
				"Every change of instar is a record: who, when, why, and every object that was written.",
				"Logs of your services and of the operating systems.",
			},
			{
				"8.19", "Software on operational systems",
				[]string{"changes", "refusals"},
				"Software comes as artifacts that are pinned by digest, by a recorded change.",
				"Software that was installed on the machines by other means.",
			},
			{
				"8.29", "Security testing before acceptance",
				[]string{"rollouts"},
				"New revisions get traffic only after their health and smoke checks have passed.",
				"Tests before a release, and whether the checks test security.",
			},
			{
				"8.32", "Changes",
				[]string{"changes", "rollouts", "settings", "refusals", "exceptions"},
				"Every change of a service: who, when, why, which policies were evaluated, and how its rollout ended.",
				"Approvals outside of instar. A policy can demand the number of a ticket as the reason.",
			},
		},
		Silent: []Silence{
			{
				"5.1 to 5.14, 5.19 to 5.27, 5.31, 5.32, 5.34, 5.35, 5.37",
				"They are about your organization, its suppliers, incidents and duties by law.",
			},
			{"5.17, 5.29", "How people handle secrets, and security while business is disrupted."},
			{"6.1 to 6.8", "People."},
			{"7.1 to 7.14", "Buildings and devices."},
			{
				"8.1, 8.3, 8.4, 8.7, 8.10 to 8.12, 8.16 to 8.18, 8.20 to 8.28, 8.30, 8.31, 8.33, 8.34",
				"Devices, data, networks and the making of software, as far as instar does not see them.",
			},
		},
	},
}

// Patching is what reports about one vulnerability are made for.
var Patching = Framework{ID: "patch", Name: "Patching", Source: "the audit log and the advisories that were imported"}

// FrameworkOf finds one by its id.
func FrameworkOf(id string) (*Framework, bool) {
	if id == Patching.ID {
		return &Patching, true
	}
	for i := range Frameworks {
		if Frameworks[i].ID == id {
			return &Frameworks[i], true
		}
	}
	return nil, false
}
