// Package consoleurl has the paths of the web console and the size of its forms, for packages that a build without the console keeps.
package consoleurl

const (
	// Path begins the paths of all pages.
	Path = "/console/"
	// SignOnPath is the page that sends a browser to the identity provider.
	SignOnPath = Path + "sso"
	// CallbackPath is the page to which the identity provider returns a browser.
	CallbackPath = SignOnPath + "/callback"
	// MaxBody is the largest size of a form in bytes, with room for a client id and a mountpoint of 64 KiB each in any characters.
	MaxBody = 512 << 10
)
