package route

import (
	"net/http"

	"github.com/instarhq/instar/core"
	"github.com/instarhq/instar/core/state"
)

// Scope says which services an operation is about, and so where the limit of a token to its services is checked.
// Roles says only who may call the operation.
type Scope struct {
	kind scopeKind
	// checkRead refuses a request of a caller with limited reads; nil for the kinds without an object in the path.
	checkRead func(Reader, *http.Request) error
}

type scopeKind int

const (
	noService scopeKind = iota + 1
	wholeCluster
	pathService
	pathObject
	eachItem
	inRequest
)

var (
	// NoService means that neither the request nor the answer has anything of a service.
	NoService = Scope{kind: noService}
	// WholeCluster is about all services, and cannot be divided. It is refused if the limit of the token applies.
	WholeCluster = Scope{kind: wholeCluster}
	// PathService is about the {service} in the path.
	PathService = Scope{kind: pathService}
	// EachItem is for reads whose answer has only what the caller may read. The handler uses Page or Readable.
	EachItem = Scope{kind: eachItem}
	// InRequest means that the request names services, or an object of theirs. The command checks them.
	InRequest = Scope{kind: inRequest}
)

// PathObject is for reads of the object in the path. check refuses it to a caller with limited reads.
func PathObject(check func(Reader, *http.Request) error) Scope {
	return Scope{kind: pathObject, checkRead: check}
}

// PathStored is the PathObject of a stored object, whose id is a parameter of the path.
func PathStored[T any](table state.Table[T], parameter string, isOwn func(Reader, *T) bool) Scope {
	return PathObject(func(r Reader, request *http.Request) error {
		id := request.PathValue(parameter)
		object, err := table.Find(r.View(), id)
		if err == nil && !isOwn(r, &object) {
			return r.ErrNotOwn(table.Kind(), id)
		}
		return err
	})
}

// AndInRequest turns a PathObject into the scope of a change whose answer shows the object. The caller must be able to
// read the object, and the command checks the services that change.
func (s Scope) AndInRequest() Scope {
	s.kind = inRequest
	return s
}

// onlyReads reports whether an operation only reads. An auditor may call all of those that a limited token can, and
// no others.
func (o *Operation) onlyReads() bool { return o.Roles.Allows(core.AccessAuditor) }

// CheckScope refuses a request that goes beyond the services of the caller's token.
func (o *Operation) CheckScope(request *http.Request) error {
	caller, kind := ReaderOf(request.Context()), o.Scope.kind
	switch {
	case !caller.IsLimited(), kind == noService, o.onlyReads() && !caller.LimitReads:
		return nil
	case kind == pathService && o.onlyReads():
		return caller.CheckRead(request.PathValue("service"))
	case kind == pathService:
		return caller.CheckScope(request.PathValue("service"))
	case kind == eachItem:
		return caller.CheckRead(request.URL.Query()["service"]...)
	case o.Scope.checkRead != nil && caller.LimitReads:
		return o.Scope.checkRead(caller, request)
	case kind == inRequest:
		return nil
	}
	return core.Errorf(core.CodeDenied, "%s is limited to %s, and %s is about all services",
		caller.Principal, caller.ServiceList(), o.ID).WithHint("use a token without this limit")
}
