//go:build !unix

package command

import (
	"io"
	"os"
)

// Terminal reports whether the writer is a terminal. On this platform the width is unknown, so columns is 0.
func Terminal(to io.Writer) (columns int, ok bool) {
	f, ok := to.(*os.File)
	if !ok {
		return 0, false
	}
	info, err := f.Stat()
	return 0, err == nil && info.Mode()&os.ModeCharDevice != 0
}
