package host

import (
	"net/http"
	"strconv"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
)

// Control serves the API through which tests control the emulators. It has the routes of control.Hub.Handler, and a
// route that splits a Cosmos DB container's partitions.
func Control(hub *control.Hub, account *cosmos.Server) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", hub.Handler())
	mux.HandleFunc("POST /control/split/{database}/{container}", func(w http.ResponseWriter, r *http.Request) {
		n, err := strconv.Atoi(r.URL.Query().Get("into"))
		if err != nil {
			http.Error(w, "give the number of children per partition, such as ?into=2", http.StatusBadRequest)
			return
		}
		if err := account.Split(r.PathValue("database"), r.PathValue("container"), n); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
	return http.NewCrossOriginProtection().Handler(mux)
}
