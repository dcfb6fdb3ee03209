package ec2_test

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/instarhq/instar/plugins/ec2/ec2test"
	"github.com/instarhq/instar/sdk"
)

func TestI3ImagesStayPinned(t *testing.T) {
	a := newAccount(t, nil)
	a.Behave(ec2test.Behavior{PageSize: 1})
	a.AddTemplate(ec2test.Template{Image: ec2test.AMI})
	pinned := []sdk.Artifact{
		a.resolve("image:amazon/al2023-*"), a.resolve("template:web:latest"), a.resolve("lt-00000001:$Latest"),
	}
	a.AddImage("ami-00000002", "al2023-ami-2023.2-x86_64")
	a.AddTemplate(ec2test.Template{Image: "ami-00000002"})
	a.moveLease()
	for n, artifact := range pinned {
		spec := a.spec(fmt.Sprint("web-", n), nil)
		spec.Artifact = artifact
		if m := a.create(spec); m.Image != ec2test.AMI || a.resolve(artifact.Source) == artifact {
			t.Errorf("%s: the machine has %s, and the source has %s",
				artifact.Source, m.Image, a.resolve(artifact.Source).Digest)
		}
	}
}

func TestBadSources(t *testing.T) {
	a := newAccount(t, nil)
	a.AddTemplate(ec2test.Template{Image: "resolve:ssm:/latest"})
	for source, code := range map[string]sdk.Code{
		"/srv/shop": sdk.CodeInvalidConfig, "image:al2023-*": sdk.CodeInvalidConfig, "template:web": sdk.CodeInvalidConfig,
		"image:self/al2023-*": sdk.CodeNotFound, "template:other": sdk.CodeNotFound, "template:web:7": sdk.CodeNotFound,
	} {
		_, err := a.driver.Resolve(t.Context(), sdk.Artifact{Source: source})
		a.wantError(err, code, "")
	}
}

// The launch template's type, network and user data are used. Its protections against stop and termination are not.
func TestLaunchTemplate(t *testing.T) {
	a := newAccount(t, attributes{"subnets": []string{ec2test.SubnetB}})
	const script = "#!/bin/sh\necho größe >prepared\n"
	archive := "Content-Type: multipart/mixed; boundary=\"//\"\r\nMIME-Version: 1.0\r\n\r\n--//\r\n" +
		"Content-Type: text/x-shellscript\r\n\r\n" + script + "\r\n--//--\r\n"
	for n, userData := range []string{script, archive} {
		a.AddTemplate(ec2test.Template{
			Image: ec2test.AMI, Type: "t3a.micro", Protected: true, Unstoppable: true,
			UserData:   base64.StdEncoding.EncodeToString([]byte(userData)),
			Interfaces: []ec2test.Interface{{Subnet: ec2test.SubnetA2, Public: true, Groups: []string{"sg-00000001"}}},
		})
		spec := a.spec(fmt.Sprint("web-", n), nil)
		spec.Artifact, spec.Config = a.resolve("template:web:latest"), shell("cat prepared; exec sleep 600").
			with(attributes{"disk_gib": 30})
		m := a.create(spec)
		for name, want := range map[string]string{
			"InstanceType": "t3a.micro", "NetworkInterface.1.SubnetId": ec2test.SubnetA2,
			"NetworkInterface.1.SecurityGroupId.1":        "sg-00000001",
			"NetworkInterface.1.AssociatePublicIpAddress": "true", "MetadataOptions.HttpTokens": "required",
			"BlockDeviceMapping.1.Ebs.VolumeSize": "30", "BlockDeviceMapping.1.Ebs.DeleteOnTermination": "true",
		} {
			if got := m.Request.Get(name); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
		a.awaitLine(spec.ID, "größe")
		must(t, a.driver.Destroy(t.Context(), spec.ID, 0))
	}
}
