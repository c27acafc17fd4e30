//go:build unix

package command

import (
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Terminal reports whether the writer is a terminal, and its width.
func Terminal(to io.Writer) (columns int, ok bool) {
	f, ok := to.(*os.File)
	if !ok {
		return 0, false
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, false
	}
	return int(size.Col), true
}
