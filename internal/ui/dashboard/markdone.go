package dashboard

import (
	"strconv"
	"strings"

	"oneeffect/internal/tasks/advice"
)

// Command returns the taskctl command of a step that marks a key as done, for which the dashboard has no form. It
// returns "" for any other step.
func (f stepForm) Command() string {
	if f.Do != advice.MarkDone {
		return ""
	}
	key, messageType := shellWord(f.Task, "<KEY>"), shellWord(f.MessageType, "<TYPE>")
	if f.Task == "" {
		key = "<KEY>"
	}
	if f.NeedsType && f.MessageType == "" {
		messageType = "<TYPE>"
	}
	return "taskctl mark-done " + f.Of.sourceFlags + " --message-type " + messageType + " --reason <TEXT> -- " + key
}

// shellWord quotes text for a POSIX shell. It returns the placeholder if text has characters that cannot be copied from
// a page.
func shellWord(text, placeholder string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return placeholder
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
