package fsm

// Advance writes everything to the file durably. It moves the Raft position to index if nothing later was applied,
// because the entries up to index have no effect on the machine. Raft truncates its log up to the position that it
// assumes for the machine, so the file must have at least that position. configuration replaces the machine's. It is
// the same, except when Raft recovers a cluster that has lost its quorum. Advance can run at the same time as Apply.
func (m *Machine) Advance(index, term uint64, configuration []byte, configIndex uint64) error {
	m.advance(index, term, configuration, configIndex)
	return m.Flush()
}

func (m *Machine) advance(index, term uint64, configuration []byte, configIndex uint64) {
	m.applying.Lock()
	defer m.applying.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.file == nil || m.failure != nil || m.position.RaftIndex > index {
		return
	}
	m.position.RaftIndex, m.position.RaftTerm, m.position.ConfigIndex = index, term, configIndex
	m.growing.position, m.growing.dirty = m.position, true
	m.growing.configuration = seal(append([]byte(nil), configuration...))
}
