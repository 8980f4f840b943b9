module github.com/mqadmin/mqadmin/scripts/shape

go 1.27.0

require (
	github.com/google/go-cmp v0.7.0 // indirect
	golang.org/x/mod v0.41.0 // indirect
	golang.org/x/sync v0.24.0 // indirect
)

require golang.org/x/tools v0.51.0
