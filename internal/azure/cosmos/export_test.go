package cosmos

// AfterFormatCheck returns d as it is after a service's start, for a test that measures every request of a client.
func (d *Database) AfterFormatCheck() *Database {
	d.formatChecked.Store(true)
	return d
}
