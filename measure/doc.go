// Package measure supports the emulator and worker benchmarks without importing either. It launches and monitors
// processes, and prints tables of medians and ranges. It reads /proc, so it requires Linux.
package measure
