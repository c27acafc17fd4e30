package dashboard

// Watched reports whether any browser is subscribed to live updates.
func (l *Live) Watched() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.browser) > 0
}
