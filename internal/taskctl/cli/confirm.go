package cli

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/taskctl/command"
)

// addYes adds the flag that asks reads.
func addYes(c *cobra.Command) {
	c.Flags().Bool("yes", false, "at a terminal, do not ask about tasks whose effect is partial or unknown")
}

// asks reports whether a person is there to confirm a discard or erase. A redirection or JSON output shows a script.
func (a *app) asks(c *cobra.Command) bool {
	stdin, _ := c.InOrStdin().(io.Writer)
	for _, stream := range []io.Writer{stdin, a.Stdout, a.Stderr} {
		if _, terminal := command.Terminal(stream); !terminal {
			return false
		}
	}
	return a.Output != command.JSON && c.Flag("yes").Value.String() != "true"
}

// confirm asks whether to take an action.
func (a *app) confirm(c *cobra.Command, action string) bool {
	fmt.Fprintf(a.Stderr, "Type yes to %s: ", action)
	input := make(chan string, 1)
	go func() { // a read of standard input cannot be interrupted, so this goroutine may last until the process exits
		line, _ := bufio.NewReader(c.InOrStdin()).ReadString('\n') // an error needs no handling: anything but "yes" declines
		input <- line
	}()
	select {
	case line := <-input:
		return strings.EqualFold(strings.TrimSpace(line), "yes")
	case <-c.Context().Done():
		return false
	}
}
