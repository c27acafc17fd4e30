package main

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

// The emulator's addresses and keys inside the network namespace. Service Bus does not listen on 127.0.0.1,
// because an azservicebus test expects a connection to that address to be refused.
const (
	serviceBusHost = "127.0.0.9"
	identityPort   = "15999"
	key            = "c2VjcmV0"
	cosmosPort     = "8081"

	// cosmosKey is the well-known account key of the Cosmos DB emulator.
	cosmosKey = "C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=="
)

//go:embed testdata/azservicebus.json
var entities []byte

// rigFor returns the emulator configuration and test environment for a suite.
func (p plan) rigFor(suite string) (rig, error) {
	switch suite {
	case "azservicebus":
		return p.serviceBusRig(serviceBusHost)
	case "azcosmos":
		return p.cosmosRig(), nil
	}
	return rig{}, fmt.Errorf("no emulator configuration exists for this suite")
}

// authority returns the path where the emulator writes the CA certificate that clients must trust.
func (p plan) authority() string { return filepath.Join(p.Work, "ca.pem") }

// serviceBusRig configures a Service Bus namespace with AMQP on port 5671, WebSockets and the management
// API on port 443, and a managed identity token endpoint.
func (p plan) serviceBusRig(host string) (rig, error) {
	config := filepath.Join(p.Work, "azservicebus.json")
	if err := os.WriteFile(config, entities, 0o600); err != nil {
		return rig{}, fmt.Errorf("write entity configuration: %w", err)
	}
	env := []string{
		"AZURE_RECORD_MODE=live",
		"SSL_CERT_FILE=" + p.authority(),
		"AZURE_TOKEN_CREDENTIALS=ManagedIdentityCredential",
		"IDENTITY_ENDPOINT=http://" + host + ":" + identityPort + "/msi",
		"IDENTITY_HEADER=x",
		"SERVICEBUS_ENDPOINT=" + host,
		"SERVICEBUS_ENDPOINT_PREMIUM=" + host,
	}
	for variable, keyName := range map[string]string{
		"":             "RootManageSharedAccessKey",
		"_PREMIUM":     "RootManageSharedAccessKey",
		"_NO_MANAGE":   "NoManage",
		"_SEND_ONLY":   "SendOnly",
		"_LISTEN_ONLY": "ListenOnly",
	} {
		env = append(env, "SERVICEBUS_CONNECTION_STRING"+variable+"="+connectionString(host, keyName))
	}
	return rig{env: env, flags: []string{
		"-amqp", host + ":5671," + host + ":443",
		"-msi", host + ":" + identityPort,
		"-sas-key", key,
		"-tier", "Any", // the tests use this namespace as both Standard and Premium
		"-pace", "200us", // an SDK test assumes that 1000 messages cannot be delivered in 20 ms
		"-config", config,
		"-ca-file", p.authority(),
		"-cosmos", "127.0.0.1:0", "-downstream", "127.0.0.1:0", "-control", "127.0.0.1:0",
	}}, nil
}

func connectionString(host, keyName string) string {
	return "Endpoint=sb://" + host + "/;SharedAccessKeyName=" + keyName + ";SharedAccessKey=" + key
}

// cosmosRig configures the account as azcosmos's tests expect the official emulator to be. It has strong consistency,
// and port 8903 emulates Azure's compute gateway, which accepts any item ID. The tests share caches that are keyed by
// endpoint, so each test runs in its own process with a new account.
func (p plan) cosmosRig() rig {
	return rig{
		alone: true,
		env:   []string{"EMULATOR=true", "SSL_CERT_FILE=" + p.authority()},
		flags: []string{
			"-cosmos", "127.0.0.1:" + cosmosPort,
			"-cosmos-compute", "127.0.0.1:8903",
			"-cosmos-endpoint", "https://127.0.0.1:8081/",
			"-cosmos-consistency", "Strong",
			"-ca-file", p.authority(),
			"-amqp", "127.0.0.1:0", "-downstream", "127.0.0.1:0", "-control", "127.0.0.1:0",
		},
	}
}

// cosmosFlags returns the emulator flags for a Cosmos DB account with default settings. Such an account advertises, as
// its endpoint, the address that the client used. So a client that switches to that endpoint still reaches it.
func (p plan) cosmosFlags() []string {
	return []string{
		"-cosmos", "127.0.0.1:" + cosmosPort,
		"-ca-file", p.authority(),
		"-amqp", "127.0.0.1:0", "-downstream", "127.0.0.1:0", "-control", "127.0.0.1:0",
	}
}
