//go:build unix

package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// holdFolder locks a log directory until release is called or the process exits. Two runs in one directory
// would overwrite each other's logs.
func holdFolder(path string) (release func(), err error) {
	f, err := os.OpenFile(filepath.Join(path, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock the log directory: %w", err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, fmt.Errorf("another run has its logs in %s: stop it with Ctrl-C, or set different values for -dir, -data, -amqp, -cosmos, -downstream, -control, -api and -projector", path)
		}
		return nil, fmt.Errorf("lock the log directory: %w", err)
	}
	return func() { _ = f.Close() }, nil // closing the file releases the lock
}
