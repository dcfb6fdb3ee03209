package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"
)

// handover lets a service roll out new values of its secrets together with its own changes, so that no revision has a
// new password with the old user name.
//
// Terraform sets a secret before it applies the service that depends on it. So the secret must know that the service
// will follow. Only the plan shows that, and another process of the provider makes the plan. That process leaves a note
// for each secret in Terraform's data directory. Terraform plans a secret again right before it sets it. Each plan of a
// secret reads and removes its note, so that the note of a discarded plan has no effect. Without a note, the secret
// rolls its value out itself.
type handover struct {
	dir string

	mu      sync.Mutex
	users   map[string][]string // by secret that will change: the services that use it
	noted   map[string][]string // by secret: the services that an earlier plan has noted
	planned map[string]bool     // services whose plan has begun: they may be applied already
	changes map[string][]string // by service: the changes that each can give it a revision
}

func newHandover(address string) *handover {
	cluster := sha256.Sum256([]byte(address))
	dir := filepath.Join(cmp.Or(os.Getenv("TF_DATA_DIR"), ".terraform"), "instar", fmt.Sprintf("%x", cluster[:8]))
	return &handover{
		dir: dir, users: map[string][]string{}, noted: map[string][]string{}, planned: map[string]bool{},
		changes: map[string][]string{},
	}
}

// warnOfSeveral counts a change of a service, and warns at the second one. A provider sees neither depends_on nor where
// the plan will be applied, so it cannot tell whether both will be in one revision.
func (h *handover) warnOfSeveral(diags *diag.Diagnostics, service, change string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Contains(h.changes[service], change) {
		return
	}
	h.changes[service] = append(h.changes[service], change)
	if len(h.changes[service]) != 2 {
		return
	}
	diags.AddWarning(fmt.Sprintf("Service %q may get its changes one after the other", service), fmt.Sprintf(
		"Both %s change. They are rolled out together only if the instar_service has depends_on with its secrets, "+
			"and apply has the "+
			"directory .terraform as this plan leaves it. Otherwise a revision with only one of them serves in "+
			"between, such as the old "+
			"user name with the new password.", strings.Join(h.changes[service], " and ")))
}

// announce is called by the plan of a secret that will change.
func (h *handover) announce(secret string, users []string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.users[secret] = users
	path := filepath.Join(h.dir, secret)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	h.noted[secret] = strings.Fields(string(text))
	return os.Remove(path)
}

// begin is called by the plan of a service. It returns the service's secrets that will change.
func (h *handover) begin(service string) (secrets []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.planned[service] = true
	for secret, users := range h.users {
		if slices.Contains(users, service) {
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// take notes that a service will be applied, and will roll out the values of secrets.
func (h *handover) take(service string, secrets []string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, secret := range secrets {
		if err := h.note(secret, service); err != nil {
			return fmt.Errorf(
				"note that the service rolls out the secret %q: %w; TF_DATA_DIR can name a directory that is writable", secret, err)
		}
	}
	return nil
}

func (h *handover) note(secret, service string) error {
	if err := os.MkdirAll(h.dir, 0o750); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(h.dir, secret), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(service + "\n")
	return errors.Join(err, f.Close())
}

// set calls store with the services that will be applied later. No plan of a service begins meanwhile, so each of them
// sees the new value.
func (h *handover) set(secret string, store func(later []string) error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	later := slices.DeleteFunc(h.noted[secret], func(service string) bool { return h.planned[service] })
	delete(h.noted, secret)
	delete(h.users, secret)
	return store(later)
}
