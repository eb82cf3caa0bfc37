module github.com/clusterluck/clusterluck/membership

go 1.27.0

require (
	github.com/clusterluck/clusterluck v0.0.0-20270110094626-4a7ee9bfaf00
	github.com/clusterluck/clusterluck/transport v0.0.0-20270110124040-aa6fad92e099
	github.com/fxamacker/cbor/v2 v2.10.0
	github.com/zeebo/xxh3 v1.2.1
	golang.org/x/text v0.45.0
)

require (
	github.com/dgryski/go-jump v0.0.0-20211018200510-ba001c3ffce0 // indirect
	github.com/flynn/noise v1.1.0 // indirect
	github.com/x448/float16 v0.8.4 // indirect
	golang.org/x/crypto v0.62.0 // indirect
	golang.org/x/sys v0.51.0 // indirect
)
