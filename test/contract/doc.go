// Package contract runs every verb of tasks.Source over both adapters, on a real worker in virtual time. A front end's
// own tests then need to cover only what it parses and prints.
package contract
