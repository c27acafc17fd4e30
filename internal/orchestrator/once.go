package orchestrator

// readOnce returns a function that calls read once and gives every caller that result.
// Concurrent callers wait on a channel. With sync.OnceValues they would wait on a mutex,
// which stops the virtual time that read needs under testing/synctest.
func readOnce[T any](read func() (T, error)) func() (T, error) {
	var (
		turn  = make(chan struct{}, 1)
		done  bool
		value T
		err   error
	)
	return func() (T, error) {
		turn <- struct{}{}
		defer func() { <-turn }()
		if !done {
			value, err = read()
			done = true
		}
		return value, err
	}
}
