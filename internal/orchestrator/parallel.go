package orchestrator

const (
	dispatchConcurrency = 64 // sends of one relay page or one fan-out
	readConcurrency     = 16 // Cosmos DB operations of one command
)

// readOnce returns a function that calls read once and gives every caller that result.
// Concurrent callers wait on a channel. With sync.OnceValues they would wait on a mutex,
// which stops the virtual time that read needs under testing/synctest.
func readOnce[T any](read func() (T, error)) func() (T, error) {
	var (
		lock  = make(chan struct{}, 1)
		done  bool
		value T
		err   error
	)
	return func() (T, error) {
		lock <- struct{}{}
		defer func() { <-lock }()
		if !done {
			value, err = read()
			done = true
		}
		return value, err
	}
}
