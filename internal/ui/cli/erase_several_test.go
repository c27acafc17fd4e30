package cli

import (
	"testing"

	"oneeffect/internal/ui/command"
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

func TestErase_SeveralExecutions(t *testing.T) {
	t.Parallel()
	_, env := startOrchestrator(t)
	runCases(t, env, []commandCase{
		{"submit letter.print --idempotency-key=ada", command.ExitOK, "RUNNING"},
		{"submit letter.print --idempotency-key=grace", command.ExitOK, "RUNNING"},
		{"cancel ada", command.ExitOK, "CANCELLED"},
		{"erase ada grace --reason=first", command.ExitFailed, "ada & CANCELLED | grace & RUNNING | 1 of 2"},
		{"cancel grace", command.ExitOK, "CANCELLED"},
		{"erase ada grace --reason=second --output=json", command.ExitOK, `"erased": [ | "reason": "first" | "reason": "second"`},
	})
}
