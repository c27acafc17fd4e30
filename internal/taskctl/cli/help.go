package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"oneeffect/internal/decode/content"
	"oneeffect/internal/taskctl/command"
)

// helpWidth is the maximum width of help text. It is also used if the output is not a terminal.
const helpWidth = 100

// connectionHelp returns the help topic "connection", the only one that lists the flags which every command
// accepts.
func connectionHelp() *cobra.Command {
	c := &cobra.Command{Use: "connection", Short: "Flags and variables that connect taskctl to Azure"}
	c.SetHelpFunc(func(c *cobra.Command, _ []string) {
		fmt.Fprintf(c.OutOrStdout(), `Every command accepts these flags. To set one in the environment, use
ONEEFFECT_TASKCTL_ followed by its name in upper case, with "_" for "-".
The variables of --queue, --topic and --subscription select the source of
every command that acts on one.

Secrets are read only from the environment: SERVICEBUS_CONNECTION_STRING,
COSMOS_KEY and ORCHESTRATOR_TOKEN. Without them, taskctl signs in with the
credential selected by AZURE_TOKEN_CREDENTIALS.

%s`, c.InheritedFlags().FlagUsagesWrapped(widthOf(c)))
	})
	return c
}

func widthOf(c *cobra.Command) int {
	if columns, ok := command.Terminal(c.OutOrStdout()); ok && columns > 0 {
		return min(columns, helpWidth)
	}
	return helpWidth
}

// reflow wraps the paragraphs of a description that are too wide, except the indented ones.
func reflow(text string, width int) string {
	paragraphs := strings.Split(strings.TrimSpace(text), "\n\n")
	for i, p := range paragraphs {
		tooWide := slices.ContainsFunc(strings.Split(p, "\n"), func(line string) bool { return len(content.Wrap(line, width)) > 1 })
		if tooWide && !strings.Contains("\n"+p, "\n ") {
			paragraphs[i] = strings.Join(content.Wrap(p, width), "\n")
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// printHelp replaces cobra's help, whose description ignores the width of the terminal.
func printHelp(c *cobra.Command, _ []string) {
	width := widthOf(c)
	fmt.Fprintf(c.OutOrStdout(), "%s\n\n%s", reflow(cmp.Or(c.Long, c.Short), width), usage(c, width))
}

// usage replaces cobra's usage text, which would repeat the connection flags for every command.
func usage(c *cobra.Command, width int) string {
	var b strings.Builder
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "Usage:\n  %s COMMAND\n", c.CommandPath())
	} else {
		fmt.Fprintf(&b, "Usage:\n  %s\n", c.UseLine())
	}
	if c.HasExample() {
		fmt.Fprintf(&b, "\nExamples:\n%s\n", c.Example)
	}
	others := &cobra.Group{Title: "Commands:"}
	if len(c.Groups()) > 0 {
		others.Title = "Other:"
	}
	for _, group := range append(c.Groups(), others) {
		title := "\n" + group.Title + "\n"
		for _, sub := range c.Commands() {
			if sub.GroupID == group.ID && sub.IsAvailableCommand() {
				fmt.Fprintf(&b, "%s  %-*s %s\n", title, sub.NamePadding(), sub.Name(), sub.Short)
				title = ""
			}
		}
	}
	flags := c.LocalFlags()
	if !c.HasParent() {
		flags = c.LocalNonPersistentFlags()
	} else if c.Parent().HasParent() {
		flags.AddFlagSet(c.Parent().PersistentFlags())
	}
	fmt.Fprintf(&b, "\nFlags:\n%s", flags.FlagUsagesWrapped(width))
	b.WriteString("\n-o json prints JSON. \"taskctl help connection\" lists the connection flags.\n")
	return b.String()
}
