package cli

import (
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	emulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/process"
)

func TestUpgrade_RaisesTheVersionOnce(t *testing.T) {
	at := account(t)
	run := func(command string, code int, want string) {
		t.Helper()
		got := taskctl(t, process.Environment{"ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at}, command)
		if got.code != code || !strings.Contains(got.out+got.errOut, want) {
			t.Fatalf("%s: want exit %d and %q, got %+v", command, code, want, got)
		}
	}
	run("upgrade", command.ExitFailed, `container "claims"`)
	run("setup", command.ExitOK, "claims")
	client, err := azcosmos.NewClientFromConnectionString("AccountEndpoint="+at+";AccountKey="+emulator.EmulatorKey, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	claims, err := client.NewContainer("oneeffect", "claims")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := claims.UpsertItem(t.Context(), azcosmos.NewPartitionKeyString("~format"), []byte(`{"id":"~format","formatVersion":1}`), nil); err != nil {
		t.Fatal(err)
	}
	run("upgrade", command.ExitOK, "upgraded")
	run("upgrade", command.ExitOK, "already up to date")
}
