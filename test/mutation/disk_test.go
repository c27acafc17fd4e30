package mutation

// diskMutants break the emulators' disk storage by editing its source. Other emulator defects can be switched on at run
// time (control.Hub.Off). Storage has no such switch, because only its own tests should ever break it.
var diskMutants = []mutant{
	{
		"D1", "a group is acknowledged before it is synced", "../emulator/disk/log.go",
		`	if err := g.file.Sync(); err != nil {
		return err
	}
	l.total`, `	l.total`,
		"../emulator/disk.TestKept_RunsAfterSync",
	},
	{
		"D1", "a caller does not wait for the group being written", "../emulator/disk/store.go",
		`if s.err == nil && idle && s.inFlight == 0 {`, `if s.err == nil && idle {`,
		"../emulator/disk.TestKept_RunsAfterSync",
	},
	{
		"D2", "a group ends in the middle of an operation", "../emulator/disk/commit.go",
		`	s.gate.Lock()
	defer s.gate.Unlock()
`, ``,
		"../emulator/disk.TestRecovery_ConcurrentOperationsAreAtomic",
	},
	{
		"D2", "half of an operation that failed is written", "../emulator/disk/store.go",
		`	s.pending = group{}
`, ``,
		"../emulator/disk.TestFail_DiscardsPartialOperation",
	},
	{
		"D2", "a group torn by a crash is accepted", "../emulator/disk/segment.go",
		`return records, crc32.Checksum(records, castagnoli) == sum`, `return records, crc32.Checksum(records, castagnoli) == sum || number > 0`,
		"../emulator/disk.TestRecovery_TruncatesTornGroup",
	},
	{
		"D3", "cleaning restores deleted values", "../emulator/disk/clean.go",
		`if r.kind == recordPut && l.index.has(`, `if r.kind == recordPut && written > groupSize || l.index.has(`,
		"../emulator/disk.TestLoad_ReturnsLatestValues",
	},
	{
		"D3", "a segment is removed before its live values are rewritten", "../emulator/disk/clean.go",
		`			l.front = append(l.front, c.rest[:size]...)
`, ``,
		"../emulator/disk.TestRecovery_CrashAtEveryFileOperation",
	},
	{
		"D4", "two processes open the same directory", "../emulator/disk/lock_unix.go",
		`		err = errLocked
`, `		err = nil
`,
		"../emulator/disk.TestOpen_RejectsUnusableDirectory",
	},
	{
		"D4", "data with another schema is read", "../emulator/disk/open.go",
		`case g.schema != l.schema:`, `case g.schema == "":`,
		"../emulator/disk.TestOpen_RejectsUnusableDirectory",
	},
	{
		"D4", "corruption is truncated like a torn write", "../emulator/disk/open.go",
		`case last.later(tail[end:], next):`, `case last.later(tail[end:], next) && end == 0:`,
		"../emulator/disk.TestOpen_RejectsCorruption",
	},
	{
		"D5", "a failed write is acknowledged", "../emulator/disk/commit.go",
		`				s.Fail(err)
				return
`, `				s.Fail(err)
`,
		"../emulator/disk.TestKept_StopsAfterDiskFailure",
	},
	{
		"D6", "operations start although the buffer is full", "../emulator/disk/store.go",
		`for s.err == nil && len(s.pending.records) >= maxPending {`, `for s.err == nil && len(s.pending.records) >= maxPending<<8 {`,
		"../emulator/disk.TestBegin_BlocksWhileBufferIsFull",
	},
	{
		"D7", "the log grows under sustained writes", "../emulator/disk/clean.go",
		`const haste = 4`, `const haste = 1`,
		"../emulator/disk.TestCompaction_LimitsLogUnderOverwrites",
	},
	{
		"D7", "the log grows when it is reopened often", "../emulator/disk/clean.go",
		`	for l.overgrown() {
`, `	for l.overgrown() && l.schema == "" {
`,
		"../emulator/disk.TestCompaction_LimitsLogAcrossReopens",
	},
}
