package sdk

import (
	"crypto/sha256"
	"encoding/hex"
)

// ProjectBridgePrefix begins the name of every ProjectBridge.
const ProjectBridgePrefix = "ipr-"

// maxInterfaceName is the length of the longest name of a network interface on Linux.
const maxInterfaceName = 15

// ProjectBridge returns the name of the network interface that connects the instances of a project on a node. cluster
// is the cluster's id. The driver creates the bridge, and the daemon isolates it by this name.
func ProjectBridge(cluster, project string) string {
	sum := sha256.Sum256([]byte(cluster + "/" + project))
	return (ProjectBridgePrefix + hex.EncodeToString(sum[:]))[:maxInterfaceName]
}

// UnsupportedProjects is an attribute of Health that a driver with CapProjects sets if its target creates no bridges.
// The value is the reason. Its instances then share the network of those without a project.
const UnsupportedProjects = "unsupported.projects"

// OpenAddress is an attribute of Health that a compute driver sets if other machines can reach the ports of instances
// without a project. The value is the IP address.
const OpenAddress = "open.address"
