// Package docs embeds the manual, so that mqadmin and the console can show it without the repository.
package docs

import "embed"

// Pages has the pages for operators. The generated references are left out, because commands show the same information.
//
//go:embed getting-started/*.md guides/*.md reliability.md
//go:embed reference/cli-output.md reference/compat.md reference/fault-details.md reference/glossary.md reference/group-details.md
//go:embed reference/performance.md reference/permissions.md reference/resources.md reference/sink-details.md reference/upgrades.md
var Pages embed.FS
