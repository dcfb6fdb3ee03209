package advisories

import (
	"testing"

	"github.com/anchore/grype/grype/version"
)

func TestRanges(t *testing.T) {
	for name, test := range map[string]struct {
		ecosystem string
		affected  osvAffected
		has, lack []string
		fails     bool
	}{
		"several windows in one range": {
			ecosystem: "Go",
			affected: osvAffected{
				Ranges: []osvRange{
					{
						Type: "SEMVER", Events: []osvEvent{
							{Introduced: "0"},
							{Fixed: "1.4.13"},
							{Introduced: "1.5.0"},
							{Fixed: "1.5.10"},
							{Introduced: "1.6.0"},
							{Fixed: "1.6.1"},
						},
					},
				},
			},
			has:  []string{"v0.1.0", "v1.4.12", "v1.5.0", "v1.6.0"},
			lack: []string{"v1.4.13", "v1.5.10", "v1.6.1", "v2.0.0"},
		},
		"events in any order": {
			ecosystem: "npm",
			affected: osvAffected{
				Ranges: []osvRange{
					{
						Type: "SEMVER", Events: []osvEvent{{Fixed: "10.0.0"}, {Introduced: "9.0.0"}, {Fixed: "2.0.0"}, {Introduced: "0"}},
					},
				},
			},
			has: []string{"1.9.9", "9.1.0"}, lack: []string{"2.0.0", "8.0.0", "10.0.0"},
		},
		"a fix that is older than the first version": {
			ecosystem: "Go",
			affected: osvAffected{
				Ranges: []osvRange{
					{Type: "SEMVER", Events: []osvEvent{{Introduced: "0"}, {Fixed: "0.0.0-20220412211240-33da011f77ad"}}},
				},
			},
			has: []string{"v0.0.0-20210101000000-aaaaaaaaaaaa"}, lack: []string{"v0.47.0", "v0.1.0"},
		},
		"the last affected version": {
			ecosystem: "PyPI",
			affected: osvAffected{
				Ranges: []osvRange{{Type: "ECOSYSTEM", Events: []osvEvent{{Introduced: "1.0rc1"}, {Last: "1.2.post1"}}}},
			},
			has: []string{"1.0", "1.2", "1.2.post1"}, lack: []string{"0.9", "1.3", "1.0b1"},
		},
		"versions one by one": {
			ecosystem: "npm",
			affected:  osvAffected{Versions: []loose{"3.3.6", "4.0.0-beta.1"}},
			has:       []string{"3.3.6", "4.0.0-beta.1"}, lack: []string{"3.3.5", "4.0.0"},
		},
		"versions beside a range": {
			ecosystem: "Debian:12",
			affected: osvAffected{
				Ranges:   []osvRange{{Type: "ECOSYSTEM", Events: []osvEvent{{Introduced: "0"}, {Fixed: "2:1.0~rc1+dfsg-1"}}}},
				Versions: []loose{"2:0.9-1", "2:1.5-1"},
			},
			has: []string{"2:0.9-1", "1:9.9-1", "2:1.5-1"}, lack: []string{"2:1.0-1", "2:1.6-1"},
		},
		"all versions": {
			ecosystem: "crates.io",
			affected:  osvAffected{Ranges: []osvRange{{Type: "SEMVER", Events: []osvEvent{{Introduced: "0"}}}}},
			has:       []string{"0.0.1", "99.0.0"},
		},
		"an empty window": {
			ecosystem: "npm",
			affected: osvAffected{
				Ranges: []osvRange{{Type: "SEMVER", Events: []osvEvent{{Introduced: "1.0.0"}, {Fixed: "1.0.0"}}}},
			},
			lack: []string{"0.9.0", "1.0.0", "1.1.0"},
		},
		"commits only": {
			ecosystem: "npm",
			affected:  osvAffected{Ranges: []osvRange{{Type: "GIT", Events: []osvEvent{{Introduced: "0"}, {Fixed: "8ce1a2"}}}}},
			fails:     true,
		},
		"no version at all": {
			ecosystem: "Maven", affected: osvAffected{}, fails: true,
		},
		"words": {
			ecosystem: "RubyGems",
			affected: osvAffected{
				Ranges: []osvRange{{Type: "ECOSYSTEM", Events: []osvEvent{{Introduced: "0"}, {Fixed: "see the announcement"}}}},
			},
			fails: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			e, err := ecosystemOf(test.ecosystem)
			if err != nil {
				t.Fatal(err)
			}
			rules, err := test.affected.constraints(e)
			if test.fails != (err != nil) {
				t.Fatalf("rules %v, error %v", rules, err)
			}
			affected := func(v string) bool {
				for _, rule := range rules {
					c, err := version.GetConstraint(rule.Version.Constraint, version.ParseFormat(rule.Version.Type))
					if err != nil {
						t.Fatal(err)
					}
					if ok, err := c.Satisfied(version.New(v, e.format)); err != nil {
						t.Fatal(err)
					} else if ok {
						return true
					}
				}
				return false
			}
			for _, v := range test.has {
				if !affected(v) {
					t.Errorf("%s is not affected by %v", v, rules)
				}
			}
			for _, v := range test.lack {
				if affected(v) {
					t.Errorf("%s is affected by %v", v, rules)
				}
			}
		})
	}
}

func TestEcosystems(t *testing.T) {
	for text, want := range map[string]string{
		"Debian:12": "debian:12", "Ubuntu:22.04:LTS": "ubuntu:22.04", "Ubuntu:Pro:18.04:LTS": "ubuntu:18.04+esm",
		"Alpine:v3.18":  "alpine:3.18",
		"Rocky Linux:9": "rocky:9", "AlmaLinux:8": "almalinux:8", "Red Hat:enterprise_linux:9::appstream": "rhel:9",
		"Red Hat:rhel_eus:9.2::baseos":                       "rhel:9.2+eus",
		"SUSE:Linux Enterprise Module for Basesystem 15 SP5": "sles:15.5",
		"SUSE:Linux Enterprise Server 12 SP5-LTSS":           "sles:12.5", "openSUSE:Leap 15.5": "opensuse-leap:15.5",
		"SUSE:Linux Enterprise Micro 5.3": "", "Ubuntu:Pro:FIPS:20.04:LTS": "", "Red Hat:openshift:4.12::el8": "",
		"npm": "", "": "", "Android:14": "",
	} {
		if e, err := ecosystemOf(text); err != nil || e.release != want {
			t.Errorf("%s is %q, error %v, not %q", text, e.release, err, want)
		}
	}
	for _, text := range []string{"Debian", "Mageia:9", "openSUSE:Tumbleweed"} {
		if e, err := ecosystemOf(text); err == nil {
			t.Errorf("%s is read as %+v", text, e)
		}
	}
}
