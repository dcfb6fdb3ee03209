package docker

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"strconv"
	"strings"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/kit/statedir"
)

// The labels of the driver's containers.
const (
	labelPrefix     = "instar."
	labelInstance   = labelPrefix + "instance"
	labelCluster    = labelPrefix + "cluster"
	labelGeneration = labelPrefix + "generation"
	labelService    = labelPrefix + "service"
	labelRevision   = labelPrefix + "revision"
	labelDigest     = labelPrefix + "revision-digest"
	labelNode       = labelPrefix + "node"
	labelProject    = labelPrefix + "project"
	labelImmutable  = labelPrefix + "immutable"
	labelPort       = labelPrefix + "port." // and the port's name: the number inside the container
)

// containerName returns the name of an instance's container. It has a digest of the cluster's id, because several
// clusters may share an engine, and have instances with the same id.
func containerName(cluster, id string) string { return namePrefix + id + nameSuffix(cluster) }

const namePrefix = "instar-"

func nameSuffix(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return "-" + hex.EncodeToString(sum[:4])
}

// instanceNamed returns the instance's id in a container's name, or "" if the name is not one of the cluster.
func instanceNamed(cluster, name string) string {
	id, ours := strings.CutSuffix(name, nameSuffix(cluster))
	id, named := strings.CutPrefix(id, namePrefix)
	if !ours || !named {
		return ""
	}
	return id
}

// labelsOf returns the labels of an instance's container.
func labelsOf(spec sdk.InstanceSpec, node string, cfg workloadConfig, ports map[string]int) map[string]string {
	labels := maps.Clone(cfg.Labels)
	if labels == nil {
		labels = map[string]string{}
	}
	labels[labelInstance] = spec.ID
	labels[labelCluster] = spec.Cluster
	labels[labelGeneration] = strconv.FormatUint(spec.Generation, 10)
	labels[labelService] = spec.Service
	labels[labelRevision] = strconv.Itoa(spec.Revision)
	labels[labelDigest] = spec.RevisionDigest
	labels[labelNode] = node
	if cfg.Immutable {
		labels[labelImmutable] = "true"
	}
	if secret := secretVariables(spec); secret != "" {
		labels[labelSecrets] = secret
	}
	for name, number := range ports {
		labels[labelPort+name] = strconv.Itoa(number)
	}
	return labels
}

// isOurs reports whether this driver has created a container. Its labels alone are not sufficient: an image that was
// committed from an instance has the same labels, and so do the containers of that image.
func (t *target) isOurs(id, name string, labels map[string]string) bool {
	instance, cluster := labels[labelInstance], labels[labelCluster]
	if !statedir.IsID(instance) || cluster == "" {
		return false
	}
	if strings.TrimPrefix(name, "/") == containerName(cluster, instance) {
		return true
	}
	// A container that was renamed by hand is found by its id.
	rec, err := t.readRecord(instance)
	return err == nil && rec.Container == id
}

// described returns an instance with the data of the labels.
func described(labels map[string]string) sdk.Instance {
	generation, _ := strconv.ParseUint(labels[labelGeneration], 10, 64) // 0 if it is invalid
	revision, _ := strconv.Atoi(labels[labelRevision])
	return sdk.Instance{
		ID: labels[labelInstance], Cluster: labels[labelCluster], Generation: generation,
		Service: labels[labelService], Revision: revision, RevisionDigest: labels[labelDigest],
	}
}

// portsOf returns the ports inside the container from its labels.
func portsOf(labels map[string]string) map[string]int {
	ports := map[string]int{}
	for label, value := range labels {
		if name, ok := strings.CutPrefix(label, labelPort); ok {
			if number, err := strconv.Atoi(value); err == nil {
				ports[name] = number
			}
		}
	}
	return ports
}
