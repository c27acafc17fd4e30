//go:build unix

package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// holdFolder keeps a folder for this run until release, or until this process
// has ended in whatever way. Two runs with one folder would write over each
// other's logs.
func holdFolder(path string) (release func(), err error) {
	f, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the log directory: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close() // it is held by another process, or not at all
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("another run has its logs in %s: stop it with Ctrl-C, or set different values for -dir, -data, -amqp, -cosmos, -downstream, -control, -api and -projector", path)
		}
		return nil, fmt.Errorf("lock the log directory: %w", err)
	}
	return func() { _ = f.Close() }, nil // which releases it
}
