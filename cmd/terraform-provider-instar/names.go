package main

import (
	"fmt"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/instarhq/instar/core"
)

// names orders the creation and the deletion of objects with the same name in one apply. Terraform does both, at the
// same time or creation first, for a resource that has a new address or create_before_destroy. Both mean one object of
// instar, so a late deletion would remove what the state says exists.
type names struct{ all sync.Map }

// name is one object. Its lock is held while it is created or deleted.
type name struct {
	sync.Mutex
	created bool
}

func (n *names) lock(kind core.Kind, id string) *name {
	stored, _ := n.all.LoadOrStore(string(kind)+"/"+id, &name{})
	one, _ := stored.(*name)
	one.Lock()
	return one
}

// create calls do, and remembers if it has succeeded.
func (n *names) create(kind core.Kind, id string, do func() error) error {
	one := n.lock(kind, id)
	defer one.Unlock()
	err := do()
	one.created = one.created || err == nil
	return err
}

// delete calls do, unless this apply has created the object.
func (n *names) delete(kind core.Kind, id string, diags *diag.Diagnostics, do func() error) {
	one := n.lock(kind, id)
	defer one.Unlock()
	if one.created {
		diags.AddWarning(fmt.Sprintf("The %s %q is not deleted", kind, id),
			"Another resource has taken it over in this apply.")
	} else if err := do(); err != nil && !core.IsNotFound(err) {
		addError(diags, fmt.Sprintf("The %s %q is not deleted", kind, id), err)
	}
}
