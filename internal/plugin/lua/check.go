package lua

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/vm"
)

// CheckLoad returns the error that Load would return, as far as it can be known without running the script.
func (e *Engine) CheckLoad(path string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if i := e.find(path); i >= 0 && e.scripts[i].isLoaded() {
		return fmt.Errorf("%s: %w", path, ErrLoaded)
	}
	return checkSyntax(path)
}

// CheckReload returns the error that Reload would return, as far as it can be known without running the script.
func (e *Engine) CheckReload(path string) error {
	if err := e.CheckUnload(path); err != nil {
		return err
	}
	return checkSyntax(path)
}

// CheckUnload returns the error that Unload would return.
func (e *Engine) CheckUnload(path string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.find(path) < 0 {
		return fmt.Errorf("%s: %w", path, ErrNotLoaded)
	}
	return nil
}

func checkSyntax(path string) error {
	source, err := readScript(path)
	if err != nil {
		return err
	}
	if err := vm.CheckSyntax(path, source); err != nil {
		return fmt.Errorf("%w: %w", ErrScript, err)
	}
	return nil
}
