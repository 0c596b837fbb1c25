package sweep

// Stats returns the numbers behind the gauges.
func (l *Loop) Stats() stats { return l.currentStats() }
