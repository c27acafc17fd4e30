package claim

// BusinessKeyEntry is an entry of the key index, which lists the workflows of an existing queue by business key.
//
// A claim's id is a hash of its message's type and key. Setting -type-from changes the type, and a task
// that has already started keeps its former id. The sender of a signal has no message from which to derive
// that id, so it reads the index (C30).
type BusinessKeyEntry struct {
	TaskID  string `json:"task"`  // the id that a worker derived from the message, with that worker's settings
	ClaimID string `json:"claim"` // the id of the claim that runs the task: TaskID, or an id derived with earlier settings
}
