package volumedir

// LoseEvents drops the events so far, as the kernel does when it has no memory for them.
func (m *Mirror) LoseEvents() {
	m.watcher.take(m.From)
	m.watcher.mu.Lock()
	defer m.watcher.mu.Unlock()
	m.watcher.note(event{})
}

// ReplaceMarks changes the marks that the last CopyAhead has taken.
func (m *Mirror) ReplaceMarks(replace func(Mark) Mark) {
	if m.exact.Time.Equal(m.since.Time) {
		m.exact = replace(m.exact)
	}
	for path, mark := range m.written {
		m.written[path] = replace(mark)
	}
	m.since = replace(m.since)
}
