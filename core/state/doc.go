// Package state is a typed, indexed view of the store. All loops of a daemon read it.
//
// A State follows the change feed and keeps all current objects in memory, in copy-on-write B-trees. So a View, which
// is a consistent snapshot, costs nothing. Objects are read through typed tables:
//
//	view := st.View()
//	svc, ok := state.Services.Get(view, "web")
//	for id, inst := range state.Instances.By(view, state.ByService, "web") { … }
//
// and written in Update. It runs a function on a snapshot, and proposes its writes with the sequence numbers of the
// snapshot as preconditions. If another write was faster, it runs the function again:
//
//	receipt, err := st.Update(ctx, meta, func(tx *state.Tx) error {
//		svc, _ := state.Services.Get(tx, "web")
//		svc.Count = 5
//		state.Services.Put(tx, "web", svc)
//		return nil
//	})
//
// Revisions and configs stay in the store, and are read from there when needed, because each deploy adds more of them.
//
// DESIGN.md explains the loops of the leader and the freeze after a restore, and lists who writes each kind.
//
// Values are shared between readers: change a copy of a slice or map, never the one that Get returned.
package state
