package cli

import (
	"testing"

	"oneeffect/internal/taskctl/command"
)

func TestErase_SeveralTasksOfAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"7"}`, `ship {"id":"8"}`)
	runCases(t, s.env, []commandCase{
		{"erase rejected typo 7 --queue=shop --reason=r", command.ExitFailed, "rejected & CANCELLED & none | 7 & unknown & taskctl cancel | typo & no claim | 1 dead letters | 2 of 3"},
		{"cancel 7 --queue=shop", command.ExitOK, "CANCELLED"},
		{"cancel 8 --queue=shop", command.ExitOK, "CANCELLED"},
		{"erase 7 8 --queue=shop --reason=r --output=json", command.ExitOK, `"erased": [ | "effect": "unknown" | "removedDeadLetters": 0`},
	})
}
