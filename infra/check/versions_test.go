package main

import (
	"path/filepath"
	"regexp"
	"testing"

	"oneeffect/infra/check/agree"
)

// oldestVaultAPI is the oldest version that Key Vault's control plane serves after 27 February 2027:
// https://learn.microsoft.com/azure/key-vault/general/migrate-api-version
const oldestVaultAPI = "2026-02-01"

// vaultAPI matches the API version with which Bicep source declares a vault, or reads one by its ID.
var vaultAPI = regexp.MustCompile(`(?:Microsoft\.KeyVault/[\w/]+@|\(\w*[vV]ault[\w.]*, ')(\d{4}-\d\d-\d\d)`)

func TestVault_UsesNoRetiredAPI(t *testing.T) {
	uses := 0
	for _, pattern := range []string{"../*.bicep", "../modules/*.bicep"} {
		files, err := filepath.Glob(pattern)
		must(t, err)
		for _, file := range files {
			for _, m := range vaultAPI.FindAllStringSubmatch(readFile(t, file), -1) {
				uses++
				if m[1] < oldestVaultAPI {
					t.Errorf("%s uses Key Vault's API %s, want %s or later", file, m[1], oldestVaultAPI)
				}
			}
		}
	}
	if uses == 0 {
		t.Error("no template uses a vault")
	}
}

// 2026-07-01 is the first stable version that has environmentMode. The compiler cannot check that.
func TestEnvironment_NamesItsMode(t *testing.T) {
	for template, resources := range everyTemplate(t)(map[string]string{}) {
		if template != "AKS" {
			expect(t, encode(t, agree.OfType(resources, "managedEnvironments")), `"apiVersion":"2026-07-01"`, `"environmentMode":"WorkloadProfiles",`)
		}
	}
}
