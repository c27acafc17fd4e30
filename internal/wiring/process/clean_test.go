package process

import (
	"flag"
	"os"
	"strings"
	"testing"

	"oneeffect/test/support/prose"
)

func parseSettings(env Environment, args ...string) (*Settings, *flag.FlagSet, error) {
	s, flags := &Settings{}, flag.NewFlagSet("worker", flag.ContinueOnError)
	s.Register(flags)
	for _, name := range []string{"key", "consumer", "probes", "service-host"} {
		flags.String(name, "", "")
	}
	valid := Environment{"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://h", "ONEEFFECT_WORKER_COSMOS_ENDPOINT=https://c"}
	return s, flags, s.Parse(flags, args, append(valid, env...), func() error { return nil })
}

func TestParse_TrimsOnlyCredentialsAndAddresses(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		t.Setenv("AZURE_CLIENT_SECRET", "secret"+end)
		t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "a=b,\nc=d"+end)
		t.Setenv("AZURE_OTHER", "kept"+end)
		s, flags, err := parseSettings(Environment{
			"SERVICEBUS_CONNECTION_STRING=bus" + end, "COSMOS_KEY=wrapped\nkey" + end, "ONEEFFECT_WORKER_COSMOS_ENDPOINT=https://c" + end,
			"ONEEFFECT_WORKER_CONSUMER=orders" + end, "ONEEFFECT_WORKER_KEY=.body\n\t| .id" + end,
		}, "-servicebus-namespace=host"+end, "-probes=:80"+end)
		if err != nil {
			t.Fatal(err)
		}
		for want, got := range map[string]string{
			"bus": s.ConnectionString, "wrapped\nkey": s.CosmosKey, "https://c": s.Endpoint, "host": s.Namespace, ":80": flags.Lookup("probes").Value.String(),
			"orders" + end: flags.Lookup("consumer").Value.String(), ".body\n\t| .id" + end: flags.Lookup("key").Value.String(),
			"secret": os.Getenv("AZURE_CLIENT_SECRET"), "a=b,\nc=d": os.Getenv("OTEL_RESOURCE_ATTRIBUTES"), "kept" + end: os.Getenv("AZURE_OTHER"),
		} {
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestParse_NamesASettingWithAControlCharacter(t *testing.T) {
	for _, entry := range []string{
		"ONEEFFECT_WORKER_QUEUE=hidden\n", "ONEEFFECT_WORKER_COSMOS_DATABASE=hidden\r\n", "ONEEFFECT_WORKER_STORE_TIMEOUT=5s\r",
		"ONEEFFECT_WORKER_KEY=hidden\x1b", "ONEEFFECT_WORKER_COSMOS_ENDPOINT=https://hidden\n/", "SERVICEBUS_CONNECTION_STRING=hidden\nkey",
		"COSMOS_KEY=hidden\x1b", "AZURE_CLIENT_SECRET=hidden\x1b",
	} {
		name, value, _ := strings.Cut(entry, "=")
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			_, _, err := parseSettings(Environment{entry})
			if err == nil || !prose.Names(err.Error(), name) || strings.Contains(err.Error(), "hidden") || strings.ContainsAny(err.Error(), "\r\n\x1b") {
				t.Errorf("error = %q", err)
			}
		})
	}
}

func TestParse_IgnoresServiceLinks(t *testing.T) {
	for _, service := range []string{"ONEEFFECT", "ONEEFFECT_WORKER", "ONEEFFECT_OTEL_COLLECTOR"} {
		var env Environment
		for _, link := range strings.Fields(`SERVICE_HOST=10.0.0.9 SERVICE_HOST=fd00::9 SERVICE_PORT=80 SERVICE_PORT_OTLP_HTTP=4318 PORT=tcp://10.0.0.9:80
			PORT_53_UDP=udp://[fd00::9]:53 PORT_9_SCTP_PROTO=sctp PORT_80_TCP_PORT=80 PORT_80_TCP_ADDR=10.0.0.9`) {
			env = append(env, service+"_"+link)
		}
		if _, flags, err := parseSettings(env); err != nil || flags.Lookup("service-host").Value.String() != "" {
			t.Errorf("%s: %v; -service-host is %q", service, err, flags.Lookup("service-host").Value)
		}
	}
	for _, typo := range []string{"ONEEFFECT_WORKER_PORT=8080", "ONEEFFECT_WORKER_SERVICE_PORTS=80", "ONEEFFECT_BUS_SERVICE_HOST=shop.servicebus.windows.net"} {
		name, _, _ := strings.Cut(typo, "=")
		if _, _, err := parseSettings(Environment{typo}); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: error = %v", typo, err)
		}
	}
}
