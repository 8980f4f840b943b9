// Package docs embeds the manual, so that mqadmin and the console can show it without the repository.
package docs

import "embed"

// Pages has the pages for users and operators. Those about the source code are left out.
//
//go:embed getting-started/*.md guides/*.md reference/*.md reliability.md
var Pages embed.FS

// Index lists the pages by task.
//
//go:embed README.md
var Index string

// Files has the files for Prometheus and Grafana to which the pages link.
//
//go:embed guides/monitor/*.yaml guides/monitor/*.json
var Files embed.FS
