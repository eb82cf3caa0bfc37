package system

// Messages for local actors, which are passed by pointer without copying.
type (
	localCall struct{ body []byte }
	localCast struct{ body []byte }
)
