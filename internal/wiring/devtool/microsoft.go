package devtool

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"regexp"
)

// microsoftDir has a project's files for Microsoft's emulators.
const microsoftDir = "microsoft-emulators"

// microsoftFiles are copies of the files in the directory emulator, which this package cannot embed.
//
//go:embed microsoft-emulators
var microsoftFiles embed.FS

var timeToLive = regexp.MustCompile(`("DefaultMessageTimeToLive": )"[^"]*"`)

// addMicrosoftFiles adds microsoftDir to files, if they have a devConfigFile. Its configuration has the same entities
// with a time to live of one hour, because Microsoft's Service Bus emulator exits on a longer one.
func (p *project) addMicrosoftFiles(files map[string][]byte) error {
	if files[devConfigFile] == nil {
		return nil
	}
	var config struct{ UserConfig json.RawMessage } // without the section Cosmos, which is our own
	if err := json.Unmarshal(timeToLive.ReplaceAll(files[devConfigFile], []byte(`$1"PT1H"`)), &config); err != nil {
		return fmt.Errorf("%s: %w", devConfigFile, err)
	}
	files[microsoftDir+"/config.json"] = fmt.Appendf(nil, "{\n  \"UserConfig\": %s\n}\n", config.UserConfig)
	return eachFile(microsoftFiles, func(name string, content []byte) {
		// Compose projects of one name would share their containers, and so their claims.
		files[name] = bytes.Replace(content, []byte("name: oneeffect"), []byte("name: "+projectName(p.Name)+"-emulators"), 1)
	})
}
