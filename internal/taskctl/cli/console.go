package cli

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"regexp"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/ui/auth"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"

	"github.com/spf13/cobra"
)

// hostedConcurrency is the number of concurrent requests for which a hosted console sizes its Cosmos DB connection pool.
const hostedConcurrency = 64

// consoleCommand has the flags of taskctl console.
type consoleCommand struct {
	target
	listen      string
	sources     []string
	replayDelay time.Duration
	access      auth.Settings
	accessFlags flag.FlagSet
}

func (a *app) console() *cobra.Command {
	s := &consoleCommand{target: target{app: a}}
	c := &cobra.Command{
		Use: "console", Short: "Serve the dashboard for existing queues", Args: cobra.NoArgs,
		Long: `Serve the dashboard for every queue and subscription that a worker has registered, or
for those that --sources, --queue, or --topic and --subscription, name.

The console acts with your rights on Service Bus and Cosmos DB. It listens only on
loopback, and admits only a browser that has opened the printed address, whose token
is valid until the console exits. It logs each change to standard error.

With --oidc-issuer it is hosted instead: it may listen on any address, users sign in, and
programs call /v1/task with bearer tokens. It then reaches only the sources that you name.`,
		Example: "  taskctl console\n  taskctl console --queue orders --id ada",
		RunE:    func(c *cobra.Command, _ []string) error { return s.serve(c.Context()) },
	}
	s.addFlags(c)
	s.access.Register(&s.accessFlags)
	s.accessFlags.VisitAll(func(f *flag.Flag) { f.Usage = withTwoHyphens(f.Usage) })
	// The orchestrator's text has a URL that is too long for a narrow terminal.
	s.accessFlags.Lookup("oidc-issuer").Usage = "URL of the OpenID Connect issuer whose tokens are accepted; requires --oidc-audience and --sources"
	c.Flags().AddGoFlagSet(&s.accessFlags)
	c.Flags().StringSliceVar(&s.sources, "sources", nil, "comma-separated sources to serve, each QUEUE or TOPIC/subscriptions/NAME")
	c.Flags().StringVar(&s.listen, "listen", "127.0.0.1:0", "address of the console; port 0 picks a free one; any but a loopback address requires --oidc-issuer")
	c.Flags().DurationVar(&s.replayDelay, "replay-settle", defaultReplaySettle, "replay delay: time after a failure during which its last call may still take effect, and an assertion is rejected")
	return c
}

var serviceFlag = regexp.MustCompile(`(^|\s)(-[a-z])`)

// withTwoHyphens spells the flags in a text of the orchestrator as taskctl requires them.
func withTwoHyphens(text string) string { return serviceFlag.ReplaceAllString(text, "$1-$2") }

func (s *consoleCommand) checkAccess() error {
	s.access.Secret = s.app.Env.Line(auth.SecretVariable)
	err := process.CheckLine(auth.SecretVariable, s.access.Secret)
	s.accessFlags.VisitAll(func(f *flag.Flag) { err = errors.Join(err, process.CleanFlag(f.Name, "--"+f.Name, f.Value)) })
	if err = cmp.Or(err, s.access.Check(s.listen)); err != nil {
		return command.Usage(errors.New(withTwoHyphens(err.Error())), "taskctl console --help lists the flags")
	}
	return nil
}

// given returns the sources that the command line names.
func (s *consoleCommand) given() ([]consolesvc.Given, error) {
	a := s.app
	switch single := a.Queue+s.source.Topic+s.source.Subscription+s.source.RetryQueue+s.consumer+s.errorQueue+a.EventsTopic != ""; {
	case single && len(s.sources) > 0:
		return nil, command.Usage(errors.New("--sources cannot be combined with the flags or variables for one source, such as --queue"), "omit those: the workers' registrations supply their values")
	case single:
		err := s.checkSource()
		return []consolesvc.Given{{Source: s.source, Consumer: s.consumer, EventsTopic: a.EventsTopic, ErrorQueue: s.errorQueue}}, err
	case s.access.Required() && len(s.sources) == 0:
		return nil, command.Usage(errors.New("a hosted console requires --sources"), "list the queues and subscriptions that its users may reach")
	}
	given, err := consolesvc.ParseSources(s.sources)
	if err != nil {
		return nil, command.Usage(fmt.Errorf("--sources: %w", err), "separate the sources with commas")
	}
	return given, nil
}

func (s *consoleCommand) serve(ctx context.Context) error {
	const fix = "pass --listen HOST:PORT with a free port, or omit it"
	a, hosted := s.app, s.access.Required()
	given, err := s.given()
	if err := cmp.Or(s.checkAccess(), err, a.CheckEndpoints()); err != nil {
		return err
	}
	q := &consolesvc.Queues{
		Given: given, Registered: len(given) == 0, Name: a.ID, StoreLimit: a.StoreLimit, ReplayDelay: s.replayDelay,
		Log: slog.New(slog.NewTextHandler(a.Stderr, nil)),
	}
	if hosted {
		a.Concurrency, a.LogLevel = hostedConcurrency, min(a.LogLevel, slog.LevelInfo) // the level of the lines that record actions
		q.Log = a.Log()
	}
	if q.Connections, err = a.Open(process.Deps{Log: a.Log()}, nil); err != nil {
		return command.Usage(err, "correct the connection flags or variables")
	}
	// An error from Close is harmless, because every operation has already been acknowledged.
	defer func() { _ = q.Close(ctx, servicebus.DefaultSettleTimeout) }()
	listener, err := (&net.ListenConfig{}).Listen(ctx, "tcp", s.listen)
	if err != nil {
		return command.Usage(err, fix)
	}
	defer listener.Close()
	if hosted { // it may start before Cosmos DB is available, which its readiness probe reports
		fmt.Fprintf(a.Stdout, "Console  http://%s/\nready\n", listener.Addr())
		if err := q.Host(ctx, listener, s.access); err != nil {
			return command.Failed(err, "start the console again")
		}
		return nil
	}
	if _, err := q.Sources(ctx); err != nil {
		return command.EndpointError(a.Endpoint, err)
	}
	launch, err := auth.NewLaunch(listener.Addr())
	if err != nil {
		return command.Usage(err, fix)
	}
	fmt.Fprintf(a.Stdout, "Console  %s\nready\n", launch.URL())
	return q.Serve(ctx, listener, launch.Handler)
}
