package message

// Format is the only database format version with which this release writes. It states which releases no longer use the
// database, and is no layout: every reader accepts the documents of every earlier format.
const Format = 7
