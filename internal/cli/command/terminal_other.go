//go:build !unix

package command

import (
	"io"
	"os"
)

// Terminal reports whether the writer is a terminal. Its width is unknown here, so 0.
func Terminal(to io.Writer) (columns int, ok bool) {
	f, ok := to.(*os.File)
	if !ok {
		return 0, false
	}
	info, err := f.Stat()
	return 0, err == nil && info.Mode()&os.ModeCharDevice != 0
}
