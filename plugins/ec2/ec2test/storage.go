package ec2test

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/instarhq/instar/sdk/kit/durable"
)

type volume struct {
	ID      string `xml:"volumeId"`
	Zone    string `xml:"availabilityZone"`
	State   string `xml:"status"`
	Machine string `xml:"attachmentSet>item>instanceId"`
}

func (c *Cloud) volume() volume {
	if n := slices.IndexFunc(c.machines, func(m *Machine) bool { return m.hasVolume }); n >= 0 {
		return volume{Volume, ZoneB, "in-use", c.machines[n].ID}
	}
	return volume{Volume, ZoneB, "available", ""}
}

func (c *Cloud) describeVolumes(q query, out *response) *failure {
	if id := q.Get("VolumeId.1"); id != Volume {
		return fail("InvalidVolume.NotFound", "The volume '%s' does not exist.", id)
	}
	out.Volumes = []volume{c.volume()}
	return nil
}

func (c *Cloud) attachVolume(q query, _ *response) *failure {
	m, f := c.find(q.Get("InstanceId"))
	switch {
	case f != nil:
		return f
	case m.State != "running":
		return fail("IncorrectState", "Instance '%s' is not 'running'.", m.ID)
	case m.Zone != ZoneB:
		return fail("InvalidVolume.ZoneMismatch", "The volume is not in the same availability zone as instance '%s'", m.ID)
	case c.volume().Machine != "":
		return fail("VolumeInUse", "%s is already attached to an instance", Volume)
	}
	device := filepath.Join(m.Root, strings.Replace(q.Get("Device"), "/sd", "/xvd", 1))
	if err := durable.WriteFile(device, []byte(filepath.Join(c.dir, Volume)), 0o600); err != nil {
		return fail("InternalError", "%v", err)
	}
	m.hasVolume = true
	return nil
}

// Objects returns the number of objects in Bucket.
func (c *Cloud) Objects() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.objects)
}

// serveObject is S3.
func (c *Cloud) serveObject(w http.ResponseWriter, r *http.Request) {
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, http.StatusText(status))
	}
	key, exists := strings.CutPrefix(r.URL.Path, "/"+Bucket+"/")
	body, err := io.ReadAll(r.Body)
	switch {
	case err != nil:
		refuse(http.StatusBadRequest, "IncompleteBody")
	case !exists:
		refuse(http.StatusNotFound, "NoSuchBucket")
	case r.Method == http.MethodPut:
		c.objects[key] = body
	case r.Method == http.MethodDelete:
		delete(c.objects, key)
		w.WriteHeader(http.StatusNoContent)
	case c.objects[key] == nil || r.Form.Get("X-Amz-SignedHeaders") != "host":
		// curl sends no other header that could be signed
		refuse(http.StatusForbidden, "AccessDenied")
	default:
		_, _ = w.Write(c.objects[key]) // fails only if the client has disconnected
	}
}
