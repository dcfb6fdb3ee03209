package sdk

// Capabilities of compute drivers that say how they use the machine of their node.
const (
	// CapUploads: Resolve accepts the absolute path of a file, and keeps a copy. The file exists only during that call.
	// A folder of the client arrives as a tar archive. It needs CapArtifacts, by which other nodes get the artifact.
	CapUploads Capability = "uploads"
	// CapProcesses: instances are processes that see the files, programs and accounts of their node. Backups name what
	// they need from it. The daemon reads the workload attributes "command" and "user", and the target attributes "user"
	// and "uid_range", if the schemas have them. They must mean the same as for the driver process.
	CapProcesses Capability = "processes"
	// CapContainers: instances are containers on the kernel of their node, and artifacts are images, by name or as files
	// of `docker save`. A Mount or a Volume may be below a Volume. The daemon reads the workload attributes "user",
	// "cap_add", "networks" and "node_files", if the schema has them. They must mean the same as for the driver docker.
	CapContainers Capability = "containers"
	// CapGuests: instances are virtual machines of libvirt on their node. Backups stream their artifacts. A sandbox has
	// libvirt at its usual socket, and room below /var/lib/libvirt/images. It sets the target attributes "address" and
	// "max_image_size", if the schema has them, with the meaning that they have for the driver libvirt.
	CapGuests Capability = "guests"
	// CapLayers: instances are no containers, but an artifact may be the image of one, by name or as a file of
	// `docker save`. The driver exports and imports such an image as package kit/blobs does. So the client can build
	// it, and a patch can derive it with the driver docker. It needs CapUploads.
	CapLayers Capability = "layers"
	// CapSandbox: the driver works in the sandbox of a drill, with a target that has only defaults and the lists of
	// Attribute.AllowedBy. A sandbox has the programs of its machine, but neither its services nor a network. With
	// CapContainers, it has an engine at /run/docker.sock. Each workload attribute needs Attribute.InSandbox.
	CapSandbox Capability = "sandbox"
)

// SandboxUse says what a drill does with a service that sets a workload attribute. Without one, it is not tested.
type SandboxUse string

// The values of SandboxUse.
const (
	SandboxKeep       SandboxUse = "keep"       // it runs with the attribute
	SandboxDrop       SandboxUse = "drop"       // it runs without the attribute, which would lead out of the sandbox
	SandboxPrivileged SandboxUse = "privileged" // it is not tested, because it could change the machine
	SandboxHardware   SandboxUse = "hardware"   // it is not tested, because a sandbox has no devices
)
