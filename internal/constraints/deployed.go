package constraints

// WithTiming returns w with the durations of t. It keeps the attempt limit and the settings
// that belong to the hosting platform.
func (w Worker) WithTiming(t Timing) Worker {
	timed := t.Worker()
	timed.PreStop, timed.Termination, timed.ContainerApps = w.PreStop, w.Termination, w.ContainerApps
	timed.MaxAttempts, timed.Cooldown = w.MaxAttempts, w.Cooldown
	return timed
}
