package main

import (
	"slices"
	"strings"
	"testing"

	"oneeffect/infra/check/agree"
)

func TestProvision_FollowsARestoredAccount(t *testing.T) {
	tree, err := agree.Read("../..")
	must(t, err)
	var grants, endpoints []string
	for _, account := range []string{"", "restored", "restored-again"} {
		env := newEnvironment(map[string]string{"ONEEFFECT_PRIVATE_NETWORK": "true"})
		if account != "" {
			env["ONEEFFECT_COSMOS_ID"] = existing + "Microsoft.DocumentDB/databaseAccounts/" + account
		}
		resources, err := agree.Up(tree, compiled(t), env)
		must(t, err)
		if allowed := downIsAllowed(t, tree, env); allowed != (account == "") {
			t.Errorf("with the account %q, azd down is allowed: %v", account, allowed)
		}
		for _, r := range agree.OfType(resources, "privateEndpoints") {
			if body := encode(t, r); strings.Contains(body, "databaseAccounts/"+account) && !slices.Contains(endpoints, r.Name) {
				endpoints = append(endpoints, r.Name)
			}
		}
		if account == "" {
			grants = agree.Grants(resources)
			continue
		}
		if got := agree.Grants(resources); !slices.Equal(got, grants) {
			t.Errorf("grants %q, want %q", got, grants)
		}
		expect(t, encode(t, resources), `!"Type":"Microsoft.DocumentDB/databaseAccounts"`, "!cosmos-"+strings.TrimPrefix(env["ONEEFFECT_SERVICEBUS_NAME"], "sb-"),
			`"Name":"`+account+`/oneeffect/claims"`)
		expect(t, app(t, resources, "store throttles"), "databaseAccounts/"+account)
		expect(t, encode(t, agree.OfType(resources, "diagnosticSettings")), "databaseAccounts/"+account)
		for _, service := range agree.Processes {
			expect(t, app(t, resources, "ca-"+service), `_COSMOS_ENDPOINT","value":"<`+account+`.documentEndpoint>"`)
		}
		delete(env, "ONEEFFECT_COSMOS_ID")
		if downIsAllowed(t, tree, env) {
			t.Error("azd down is allowed with the outputs of a restored account")
		}
	}
	if len(endpoints) != 3 {
		t.Errorf("the private endpoints are %q, want one name for each account", endpoints)
	}
}
