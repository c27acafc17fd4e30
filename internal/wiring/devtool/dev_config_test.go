package devtool

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/wiring/process"
)

// enterProject creates a project with the queue "orders" and the container "stock", and changes to its directory.
func enterProject(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, initIn(t, ".", "-queue=orders -key=.body -projection=stock:/sku"))
}

func editConfig(t *testing.T, from, to string) {
	write(t, ".", devConfigFile, strings.Replace(readTree(t, ".")[devConfigFile], from, to, 1))
}

func TestDev_ServesTheConfigToTheAdminClient(t *testing.T) {
	enterProject(t)
	editConfig(t, `"RequiresSession": false`, `"RequiresSession": true`)
	env, stop := startDev(t, "-ca-file=ca.pem", "-queue=orders")
	defer stop()
	certificate, err := os.ReadFile("ca.pem")
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certificate)
	var options admin.ClientOptions
	options.Transport = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	client, err := admin.NewClientFromConnectionString(env.Get("SERVICEBUS_CONNECTION_STRING"), &options)
	must(t, err)
	if queue, err := client.GetQueue(t.Context(), "orders", nil); err != nil || queue == nil || *queue.LockDuration != "PT5M" {
		t.Errorf("orders = %+v, %v", queue, err)
	}
	_, err = client.CreateQueue(t.Context(), "created", &admin.CreateQueueOptions{Properties: &admin.QueueProperties{RequiresSession: new(true)}})
	must(t, err)
	for _, queue := range []string{"orders", "created"} {
		must(t, run(t.Context(), []string{"send", "-session=a", queue, "{}"}, env, io.Discard))
		if err := run(t.Context(), []string{"send", queue, "{}"}, env, io.Discard); err == nil || !strings.Contains(err.Error(), "pass -session") {
			t.Errorf("%s, without a session: error = %v", queue, err)
		}
	}
	if got := request(t, env, http.MethodGet, "/sources", ""); !strings.Contains(got, ">orders<") {
		t.Errorf("the dashboard lacks the queue: %s", got)
	}
}

func TestDev_UpdatesADeclaredContainerAndKeepsItsItems(t *testing.T) {
	enterProject(t)
	withStock := func(use func(*azcosmos.ContainerClient)) {
		env, stop := startDev(t, "-data=data")
		defer stop()
		key, err := azcosmos.NewKeyCredential(env.Get("COSMOS_KEY"))
		must(t, err)
		client, err := azcosmos.NewClientWithKey(env.Get("ONEEFFECT_WORKER_COSMOS_ENDPOINT"), key, nil)
		must(t, err)
		stock, err := client.NewContainer(cosmos.DefaultDatabase, "stock")
		must(t, err)
		use(stock)
	}
	sku := azcosmos.NewPartitionKeyString("a")
	withStock(func(stock *azcosmos.ContainerClient) {
		_, err := stock.CreateItem(t.Context(), sku, []byte(`{"id":"1","sku":"a"}`), nil)
		must(t, err)
	})
	editConfig(t, `"defaultTtl": -1`, `"defaultTtl": 7776000`)
	withStock(func(stock *azcosmos.ContainerClient) {
		_, err := stock.ReadItem(t.Context(), sku, "1", nil)
		must(t, err)
		if got, err := stock.Read(t.Context(), nil); err != nil || *got.ContainerProperties.DefaultTimeToLive != 7776000 {
			t.Errorf("container = %+v, %v", got.ContainerProperties, err)
		}
	})
	for _, edit := range []struct{ from, to, want string }{
		{"/sku", "/other", "cannot be changed"},
		{"/other", "other", "container 1: The partition key path"},
		{"defaultTtl", "ttl", "Containers[0].ttl: unknown field"},
	} {
		editConfig(t, edit.from, edit.to)
		if err := run(t.Context(), append(slices.Clone(freePorts), "-data=data"), nil, io.Discard); err == nil || !strings.Contains(err.Error(), edit.want) {
			t.Errorf("error = %v, want %q", err, edit.want)
		}
	}
}

func TestDev_LockFlagOverridesTheConfig(t *testing.T) {
	enterProject(t)
	flags, err := parseDev([]string{"-lock=5s"}, nil, io.Discard)
	must(t, err)
	config, _, err := flags.emulatorConfig()
	must(t, err)
	if queue := config.Namespace.Queues[0]; queue.Name != "orders" || queue.LockDuration != 5*time.Second {
		t.Errorf("queue = %+v", queue)
	}
}

func TestDev_InjectsAFaultAndStopsWhileItHolds(t *testing.T) {
	t.Chdir(t.TempDir())
	env, stop := startDev(t)
	defer stop()
	control := process.Environment{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + env.Get("EMULATOR_CONTROL_URL")}
	request(t, control, http.MethodPost, "/control/rules", `{"name":"call","match":{"service":"downstream"},"do":"hold"}`)
	request(t, env, http.MethodPost, "/v1/executions", `{"type":"customer.create","payload":{"name":"Ada"}}`)
	if got := request(t, control, http.MethodGet, "/control/rules/call?for=reached&wait=30s", ""); !strings.Contains(got, "customers") {
		t.Errorf("the rule holds no call: %s", got)
	}
}
