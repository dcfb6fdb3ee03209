package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/sdk/kit/english"
)

// This file has what differs for the files of a commit. Nobody reads a note when the leader converts them, and the node
// does not have the repository. So what would silently lack a value or a file is refused.

// nowhere is where a project seems to be whose source names no directory.
const nowhere = "/repository"

// maxFolderFiles limits the files of a bound folder, each of which becomes a config and a mount.
const maxFolderFiles = 50

// placeholders only make Git keep a folder that is empty otherwise.
var placeholders = []string{".gitkeep", ".gitignore", ".keep"}

// OpenCommit returns the project in a folder of a commit. The caller closes the Checkout.
func OpenCommit(repository Repository, source *core.Source) (*Project, *Checkout, error) {
	folder, settings := source.Spec.Path, source.Spec.Compose
	directoryOf := func(folder string) string {
		name := path.Base(path.Join(source.Name, folder)) // the default name of the project
		return cmp.Or(settings.Directory, path.Join(nowhere, name))
	}
	checkout := NewCheckout(repository, folder, directoryOf(folder))
	o := Options{
		Disk: checkout, Name: settings.Name, Profiles: settings.Profiles, Variables: source.Spec.Variables,
		NodeDir: settings.Directory, IsSource: true,
	}

	for _, file := range settings.Files {
		o.Files = append(o.Files, path.Join(folder, file))
	}
	if o.Files == nil {
		if err := cmp.Or(o.FindIn(folder, ""), checkout.failure()); err != nil {
			return nil, checkout, err
		}
	}
	if o.Files == nil {
		return nil, checkout, fmt.Errorf("the folder %q has no compose.yaml or docker-compose.yml: path must name the "+
			"folder of the project, and files any other names", folder)
	}

	o.Out = path.Dir(o.Files[0])
	checkout.moveProject(o.Out, directoryOf(o.Out))
	p := &Project{Options: o}
	for _, beside := range []string{folder, o.Out} {
		if file := path.Join(beside, OverlayFile); (disk{checkout}).isFile(file) {
			p.Overlay = file
		}
	}
	failure := checkout.failure()
	return p, checkout, failure
}

// checkout returns the commit that has the files; nil: they are on the client's machine.
func (o *Options) checkout() *Checkout {
	checkout, _ := o.Disk.(*Checkout)
	return checkout
}

func (o *Options) isCommit() bool { return o.checkout() != nil }

func (o *Options) budget() *budget {
	if !o.isCommit() {
		return nil
	}
	return &o.checkout().budget
}

// RefusalError is why a commit cannot be applied. It has all places at once, so that one more commit can mend them.
type RefusalError struct{ Reasons []string }

func (r *RefusalError) Error() string { return r.Reasons[0] }

// refuse adds a reason for which the files of a commit are refused. The client's files get notes instead.
func (c *converter) refuse(at entry, format string, args ...any) {
	if reason := oneLine(at.errorf(format, args...).Error()); c.isCommit() && !slices.Contains(c.refusals, reason) {
		c.refusals = append(c.refusals, reason)
	}
}

// refuseOtherFiles refuses the keys for which compose-go would open files itself.
func (in *input) refuseOtherFiles() error {
	services := map[string]bool{}
	for _, e := range in.positions.entries {
		switch {
		case e.key.matches("include"), e.key.matches("*.*.extends.file") && !isExtension(e.key[0]):
			return e.errorf("a Git source does not follow this key. List the files in the compose block, or use one file")
		case e.key.matches("services.*"):
			services[e.key[1]] = true
		}
	}
	if len(services) > maxCommitServices {
		return fmt.Errorf("%w: %s has more than %d services", ErrTooLarge, in.Files[0], maxCommitServices)
	}
	return nil
}

// noFiles is a loader.ResourceLoader. It stands before that of compose-go, in case a key escapes refuseOtherFiles.
type noFiles struct{}

func (noFiles) Accept(string) bool { return true }
func (noFiles) Dir(string) string  { return "" }

func (noFiles) Load(context.Context, string) (string, error) {
	return "", errors.New("a Git source reads no other compose file")
}

// lacksPassword reports whether a password is empty in a commit, without the consent of the source. It then is a secret
// of the cluster. A committed .env often has an empty line for it, and a default of "" is meant for laptops.
func (c *converter) lacksPassword(ref reference) bool {
	_, isGiven := c.Variables[ref.name]
	return c.isCommit() && ref.value == "" && !isGiven
}

// refusePasswords refuses the passwords that the commit has: a repository sets no secret.
func (c *converter) refusePasswords() {
	for _, s := range c.secrets {
		command := SetSecretCommand(s)
		switch {
		case s.file != "":
			c.refuse(c.entryWith(path.Base(s.file), s), "%s is a secret, or seems to have a password. Remove it from the "+
				"repository, mount it as one of secrets, and set that in the cluster: %s", s.file, command)
		case s.Value != "":
			c.refuse(c.entryWith(s.Value, s), "a password has a value in the repository or in the source. In the "+
				"compose file, write it as ${NAME} without a value. Then set it in the cluster")
		}
	}
}

// SetSecretCommand returns the command that gives a secret its value.
func SetSecretCommand(s *Secret) string {
	return "instar secret set " + s.Name + " -service " + strings.Join(s.Services, " -service ")
}

// entryWith returns the place of a text that belongs to a secret: in a compose file, in a file with variables, or else
// the first service that has the secret.
func (c *converter) entryWith(text string, secret *Secret) entry {
	name := secret.Origin[strings.LastIndex(secret.Origin, " ")+1:]
	var similar entry // it has the text, but not the name
	for _, file := range c.envFiles {
		content, _ := c.disk.readText(file) // it was read before
		for i, line := range strings.Split(string(content), "\n") {
			variable, value, _ := strings.Cut(line, "=")
			at := entry{file: file, line: i + 1, key: key{strings.TrimSpace(variable)}}
			switch {
			case text == "" || !strings.Contains(value, text):
			case strings.Contains(line, name):
				return at
			case similar.key == nil:
				similar = at
			}
		}
	}

	for _, e := range c.positions.entries {
		switch {
		case !strings.Contains(e.value.Value, text):
		case strings.Contains(e.key.String()+e.value.Value, name):
			return e
		case similar.key == nil && text != "":
			similar = e
		}
	}
	if similar.key != nil {
		return similar
	}
	return c.entryOf(first(c.services, func(s *service) bool { return s.name == secret.Services[0] }).key())
}

// refuseBlankVariables refuses the variables that have no value. A laptop's .env may have had a password in them.
func (c *converter) refuseBlankVariables() {
	for name, v := range inOrder(c.variables) {
		_, isRequired := c.result.Required[v.name]
		at := first(c.positions.entries, func(e entry) bool { return slices.Contains(variablesOf(e.value.Value), name) })
		_, isGiven := c.Variables[v.name]
		switch {
		case at.key != nil && cmp.Or(isRequired, v.isBlank):
			c.refuse(at, `%s has no value. Set it in .env or in the variables of the source; "" is a value, too`, name)
		case isRequired && !isGiven:
			c.refuseOwnVariable(v)
		}
	}
}

// refuseOwnVariable refuses a variable without a value that the converter has added. Its note says what it is for.
func (c *converter) refuseOwnVariable(v *variable) {
	at, purpose := c.entryOf(key{"services"}), ""
	if n := first(c.result.Notes, func(n Note) bool { return strings.Contains(n.Text, v.name) }); n.Text != "" {
		at, purpose = entry{file: n.File, line: n.Line, key: key{n.Key}}, " ("+n.Text+")"
	}
	c.refuse(at, "%s has no value. Set it in the variables of the source%s", v.name, purpose)
}

// isFolderOfCommit reports whether a mount is a folder of the commit that has files.
func (c *converter) isFolderOfCommit(m types.ServiceVolumeConfig) bool {
	isBound := c.isCommit() && m.Type == types.VolumeTypeBind && c.isInProject(m.Source)
	return isBound && !c.isBoundFile(m) && c.filesBelow(c.absolute(m.Source), 0) != nil
}

// filesBelow returns the files below a folder, relative to it. It stops when there are too many.
func (c *converter) filesBelow(dir string, depth int) (files []string) {
	names, _ := c.Disk.List(dir) // the Checkout remembers what it cannot read
	for _, name := range names {
		file := path.Join(dir, name)
		switch {
		case len(files) > maxFolderFiles:
			return files
		case slices.Contains(placeholders, name):
		case c.disk.isFile(file) || depth > maxDepth: // links can form a cycle
			files = append(files, name)
		default:
			for _, inner := range c.filesBelow(file, depth+1) {
				files = append(files, path.Join(name, inner))
			}
		}
	}
	return files
}

// mountFolder mounts each file of a commit's folder as a config, so that a change of it is a release.
func (c *converter) mountFolder(s *service, m types.ServiceVolumeConfig) {
	at, dir := c.entryOf(s.key("volumes", m.Target)), c.absolute(m.Source)
	files := c.filesBelow(dir, 0)
	switch {
	case !m.ReadOnly:
		c.refuse(at, "%s has files in the commit, which the node would lack. Add :ro if the container only reads them, "+
			"or else remove them from the repository", m.Source)
	case len(files) > maxFolderFiles:
		c.refuse(at, "%s has more than %d files. Put them into the image", m.Source, maxFolderFiles)
	default:
		for _, file := range files {
			c.mountFile(s, path.Join(dir, file), path.Join(m.Target, file), false)
		}
	}
}

// refuseNodePath refuses a bound path that means nothing on a node, or whose content the node would lack.
func (c *converter) refuseNodePath(s *service, m types.ServiceVolumeConfig) {
	if !c.isCommit() {
		return
	}
	switch at := c.entryOf(s.key("volumes", m.Target)); {
	case strings.HasPrefix(m.Source, "~"):
		c.refuse(at, "a Git source has no home directory. Write the absolute path on the node")
	case !c.isInProject(m.Source):
	case c.disk.readSmall(c.absolute(m.Source)) != "":
		c.refuse(at, "%s is in the commit, but the container writes to it, so it must be a file of the node. Add :ro, or "+
			"remove it from the repository", m.Source)
	case c.NodeDir == "":
		c.refuse(at, "%s is a path of the node. Set directory in the compose block of the source", m.Source)
	}
}

// keepStoredPermissions gives a mounted file of a commit the owner and the mode that the service has for it, because
// Git stores neither. They are dropped when the file becomes executable, or ceases to be.
func (c *converter) keepStoredPermissions(s *service, file, target string) bool {
	target = path.Join("/", target)
	stored, isStored := mountPermissions(c.Existing[s.name].Compute)[target]
	var uid, gid, permissions uint32
	if _, err := fmt.Sscanf(stored, "%d:%d:%o", &uid, &gid, &permissions); !isStored || err != nil {
		return false
	}

	mode, err := c.Disk.Mode(file)
	if err == nil && (mode&0o100 == 0) != (permissions&0o100 == 0) {
		return false
	}
	s.permissions[target] = stored
	return true
}

// failure returns why the conversion of a commit is refused; nil: it is not.
func (c *converter) failure() error {
	if !c.isCommit() {
		return nil
	}
	c.refuseBlankVariables()
	c.refusePasswords()
	if err := c.checkout().failure(); err != nil {
		return err
	}
	if c.refusals == nil {
		return nil
	}
	return &RefusalError{Reasons: c.refusals}
}

// RefuseMissingSecrets returns an error that names each secret of the files for which hasValue is false.
func (r *Result) RefuseMissingSecrets(hasValue func(name string) bool) error {
	var names, commands []string
	for _, s := range r.Secrets {
		if !hasValue(s.Name) {
			names, commands = append(names, s.Origin), append(commands, SetSecretCommand(s))
		}
	}
	if names == nil {
		return nil
	}

	at := r.placeOfSecret[first(r.Secrets, func(s *Secret) bool { return !hasValue(s.Name) }).Name]
	return core.Errorf(core.CodeNotFound, "%s: the cluster has no secret for %s", at, english.Some(names, 5)).
		WithHint("set each one:\n  %s\nfor a password that must be empty, add NAME = \"\" to the variables of the source",
			strings.Join(commands, "\n  "))
}
