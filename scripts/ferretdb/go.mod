module github.com/mqadmin/mqadmin/scripts/ferretdb

go 1.27.0

require github.com/FerretDB/FerretDB v1.24.2
