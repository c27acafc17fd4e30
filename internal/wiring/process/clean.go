package process

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode"
)

// A value that comes from a file, or from echo, often ends with a line break. It is removed from credentials and
// addresses. Any other setting is left as it is, because claim ids and message ids are derived from names.

// addressFlags lists the flags of all commands that hold an address, or identify a client to a token issuer.
var addressFlags = strings.Fields(`
	servicebus-namespace cosmos-endpoint listen probes pprof page-url oidc-issuer oidc-audience oidc-client
	orchestrator-url orchestrator-audience projector-url control-url downstream-url`)

// multilineFlags lists the flags that hold a jq expression or a list, in which a line break or a tab is white space.
var multilineFlags = []string{"key", "type-from", "send-to", "oidc-scope"}

// sdkVariables lists the credentials and addresses that the Azure SDK and net/http read from the environment.
var sdkVariables = strings.Fields(`
	AZURE_TOKEN_CREDENTIALS AZURE_TENANT_ID AZURE_CLIENT_ID AZURE_CLIENT_SECRET AZURE_CLIENT_CERTIFICATE_PATH
	AZURE_CLIENT_CERTIFICATE_PASSWORD AZURE_FEDERATED_TOKEN_FILE AZURE_AUTHORITY_HOST AZURE_USERNAME AZURE_PASSWORD
	IDENTITY_ENDPOINT IDENTITY_HEADER MSI_ENDPOINT MSI_SECRET HTTPS_PROXY https_proxy HTTP_PROXY http_proxy`)

const (
	lineBreaks = "\r\n"
	whiteSpace = lineBreaks + "\t"
)

// TrimLine removes the line break from the end of a credential or an address.
func TrimLine(value string) string { return strings.TrimRight(value, lineBreaks) }

// CheckLine returns an error if the named setting has a control character. The error omits the value.
func CheckLine(name, value string) error { return checkCharacters(name, value, "") }

func checkCharacters(name, value, allowed string) error {
	for i, c := range value {
		if !unicode.IsControl(c) || strings.ContainsRune(allowed, c) {
			continue
		}
		if TrimLine(value[i:]) == "" {
			return fmt.Errorf("%s ends with a line break, %q: remove it", name, value[i:])
		}
		return fmt.Errorf("%s contains the control character %q: remove it", name, c)
	}
	return nil
}

// CleanFlag removes the line break from a flag that holds an address. It returns an error if the flag has any other
// control character. The error calls the flag shown.
func CleanFlag(name, shown string, value flag.Value) error {
	switch text := value.String(); {
	case name == "consumer":
		// A worker may have derived claim ids from such a name. Correcting it would let processed messages run again,
		// so the worker only warns.
		return nil
	case slices.Contains(multilineFlags, name):
		return checkCharacters(shown, text, whiteSpace)
	case slices.Contains(addressFlags, name) && TrimLine(text) != text:
		if err := value.Set(TrimLine(text)); err != nil {
			return fmt.Errorf("%s: %w", shown, err)
		}
	}
	return CheckLine(shown, value.String())
}

// Clean removes the line break from each credential and address, and reports each setting that has any other control
// character. flags are those that s, and the configuration that embeds it, have registered. It includes CleanEnvironment.
func (s *Settings) Clean(flags *flag.FlagSet) error {
	s.ConnectionString, s.CosmosKey = TrimLine(s.ConnectionString), TrimLine(s.CosmosKey)
	errs := []error{
		CheckLine("SERVICEBUS_CONNECTION_STRING", s.ConnectionString),
		checkCharacters("COSMOS_KEY", s.CosmosKey, lineBreaks), // base64 may be wrapped
		CleanEnvironment(),
	}
	flags.VisitAll(func(f *flag.Flag) {
		errs = append(errs, CleanFlag(f.Name, fmt.Sprintf("-%s (%s)", f.Name, Variable(flags.Name(), f.Name)), f.Value))
	})
	return errors.Join(errs...)
}

// CleanEnvironment does for the variables that libraries read what Settings.Clean does for flags. It changes the
// environment of the process, because those libraries read no other.
func CleanEnvironment() error {
	var errs []error
	for _, entry := range os.Environ() {
		name, value, _ := strings.Cut(entry, "=")
		allowed := ""
		if strings.HasPrefix(name, "OTEL_") {
			allowed = whiteSpace // some are lists
		} else if !slices.Contains(sdkVariables, name) {
			continue
		}
		trimmed := TrimLine(value)
		if trimmed != value {
			errs = append(errs, os.Setenv(name, trimmed))
		}
		errs = append(errs, checkCharacters(name, trimmed, allowed))
	}
	return errors.Join(errs...)
}
