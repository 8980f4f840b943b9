package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc"
	"golang.org/x/sys/windows/svc/eventlog"
	"golang.org/x/sys/windows/svc/mgr"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// restartPause is how long Windows waits until it starts a service that has failed again.
const restartPause = 2 * time.Second

// startGrace is how long the service counts as starting at most. A node may wait for its cluster for
// longer, and Windows cannot stop a service that is starting.
const startGrace = 20 * time.Second

// Install registers this program, with these arguments, as a service that starts with Windows. When
// Windows shuts down, it waits up to stopTimeout for the service.
func Install(args []string, stopTimeout time.Duration) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	m, err := mgr.Connect()
	if err != nil {
		return fmt.Errorf("could not connect to the Windows service manager: %w; run this command as an administrator", err)
	}
	defer func() { _ = m.Disconnect() }()
	s, err := m.CreateService(ServiceName, program, mgr.Config{
		DisplayName: "mqadmin MQTT broker", Description: "Clustered MQTT broker", StartType: mgr.StartAutomatic,
	}, args...)
	if errors.Is(err, windows.ERROR_SERVICE_EXISTS) {
		return fmt.Errorf("the service %s already exists; remove it first with \"broker uninstall\"", ServiceName)
	}
	if err != nil {
		return fmt.Errorf("registering the service %s: %w", ServiceName, err)
	}
	defer s.Close()
	if err := configureService(s, stopTimeout); err != nil {
		return errors.Join(err, s.Delete()) // else it would start with Windows although install has failed
	}
	return nil
}

// configureService sets the delayed start, the restart after failures, the time to stop, and the source in the event log.
func configureService(s *mgr.Service, stopTimeout time.Duration) error {
	delayed := windows.SERVICE_DELAYED_AUTO_START_INFO{IsDelayedAutoStartUp: 1} // so that the network has its addresses
	err := windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_DELAYED_AUTO_START_INFO, (*byte)(unsafe.Pointer(&delayed)))
	if err := ignoreUnknownOption(err); err != nil {
		return fmt.Errorf("could not delay the start of the service: %w", err)
	}
	err = errors.Join(
		s.SetRecoveryActions([]mgr.RecoveryAction{{Type: mgr.ServiceRestart, Delay: restartPause}}, uint32(time.Hour.Seconds())),
		ignoreUnknownOption(s.SetRecoveryActionsOnNonCrashFailures(true)),
	)
	if err != nil {
		return fmt.Errorf("could not configure the service to restart after a failure: %w", err)
	}
	milliseconds := uint32(min(stopTimeout.Milliseconds(), math.MaxUint32)) // the only field of SERVICE_PRESHUTDOWN_INFO
	if err := windows.ChangeServiceConfig2(s.Handle, windows.SERVICE_CONFIG_PRESHUTDOWN_INFO, (*byte)(unsafe.Pointer(&milliseconds))); err != nil {
		return fmt.Errorf("could not set the shutdown timeout of the service: %w", err)
	}
	_ = eventlog.Remove(ServiceName) // of an installation that was not removed
	if err := eventlog.InstallAsEventCreate(ServiceName, eventlog.Error|eventlog.Warning|eventlog.Info); err != nil {
		return fmt.Errorf("could not register with the Windows event log: %w", err)
	}
	return nil
}

// ignoreUnknownOption accepts a service manager that lacks an option. Windows has all of them, but Wine does not.
func ignoreUnknownOption(err error) error {
	if errors.Is(err, windows.ERROR_INVALID_LEVEL) {
		return nil
	}
	return err
}

// Uninstall stops the service and removes it.
func Uninstall(ctx context.Context) error {
	err := withService(func(s *mgr.Service) error {
		return errors.Join(stopService(ctx, s), s.Delete())
	})
	if err != nil {
		return err
	}
	if err := eventlog.Remove(ServiceName); err != nil && !errors.Is(err, windows.ERROR_FILE_NOT_FOUND) {
		return fmt.Errorf("could not remove the event source %s from the Windows event log: %w", ServiceName, err)
	}
	return nil
}

// StartService starts the registered service and waits until it runs.
func StartService(ctx context.Context) error {
	return withService(func(s *mgr.Service) error {
		if err := s.Start(); err != nil {
			return fmt.Errorf("starting the service %s: %w", ServiceName, err)
		}
		state, err := awaitState(ctx, s, svc.Running, svc.Stopped)
		if err != nil {
			return fmt.Errorf("the service did not start: %w", err)
		}
		if state == svc.Stopped {
			return fmt.Errorf("the service %s stopped during startup; "+
				"see the event log for the reason, or check the configuration with \"broker chkconfig\"", ServiceName)
		}
		return nil
	})
}

// StopService stops the registered service and waits for its end.
func StopService(ctx context.Context) error {
	return withService(func(s *mgr.Service) error { return stopService(ctx, s) })
}

func withService(do func(*mgr.Service) error) error {
	m, err := mgr.Connect()
	if err != nil {
		return fmt.Errorf("could not connect to the Windows service manager: %w; run this command as an administrator", err)
	}
	defer func() { _ = m.Disconnect() }()
	s, err := m.OpenService(ServiceName)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return platform.ErrNoService
	} else if err != nil {
		return fmt.Errorf("opening the service %s: %w", ServiceName, err)
	}
	defer s.Close()
	return do(s)
}

func stopService(ctx context.Context, s *mgr.Service) error {
	if _, err := awaitState(ctx, s, svc.Running, svc.Stopped); err != nil { // in between, Windows refuses the request
		return fmt.Errorf("the service is still starting or stopping: %w", err)
	}
	if _, err := s.Control(svc.Stop); err != nil && !errors.Is(err, windows.ERROR_SERVICE_NOT_ACTIVE) {
		return fmt.Errorf("stopping the service: %w", err)
	}
	if _, err := awaitState(ctx, s, svc.Stopped); err != nil {
		return fmt.Errorf("the service did not stop: %w", err)
	}
	return nil
}

// awaitState returns the state of the service once it is one of states.
func awaitState(ctx context.Context, s *mgr.Service, states ...svc.State) (svc.State, error) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		status, err := s.Query()
		if err != nil || slices.Contains(states, status.State) {
			return status.State, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return status.State, ctx.Err()
		}
	}
}

// Serve runs a program. If Windows has started it as a service, the context ends when the service
// has to stop, and the output before a failure is in the event log, as there is no terminal.
func Serve(ctx context.Context, errs io.Writer, run func(context.Context, io.Writer) int) int {
	if !strings.EqualFold(findParentName(), "services.exe") { // svc.IsWindowsService also requires session 0, which Wine lacks
		return run(ctx, errs)
	}
	s := &service{ctx: ctx, run: run}
	if err := svc.Run(ServiceName, s); errors.Is(err, windows.ERROR_FAILED_SERVICE_CONTROLLER_CONNECT) {
		return run(ctx, errs) // the parent only has the name of the service manager
	} else if err != nil {
		return 1
	}
	return s.code
}

// findParentName returns the file name of the program that has started this process, or "" if it is unknown.
func findParentName() string {
	processes, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPPROCESS, 0)
	if err != nil {
		return ""
	}
	defer func() { _ = windows.CloseHandle(processes) }()
	parent := uint32(os.Getppid())
	p := windows.ProcessEntry32{Size: uint32(unsafe.Sizeof(windows.ProcessEntry32{}))}
	for err := windows.Process32First(processes, &p); err == nil; err = windows.Process32Next(processes, &p) {
		if p.ProcessID == parent {
			return windows.UTF16ToString(p.ExeFile[:])
		}
	}
	return ""
}

type service struct {
	ctx  context.Context
	run  func(context.Context, io.Writer) int
	code int
}

// Execute implements svc.Handler.
func (s *service) Execute(_ []string, requests <-chan svc.ChangeRequest, changes chan<- svc.Status) (bool, uint32) {
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	ctx, ready := withReadiness(ctx, startGrace)
	var said lastWords
	ended := make(chan int, 1)
	go func() { ended <- s.run(ctx, &said) }()
	changes <- svc.Status{State: svc.StartPending, WaitHint: uint32(2 * startGrace.Milliseconds())}
	for {
		select {
		case <-ready:
			ready = nil
			// Shutdown would leave a few seconds only, PreShutdown leaves the time that Install has set.
			changes <- svc.Status{State: svc.Running, Accepts: svc.AcceptStop | svc.AcceptPreShutdown | svc.AcceptShutdown}
		case r := <-requests:
			switch r.Cmd {
			case svc.Interrogate:
				changes <- r.CurrentStatus
			case svc.Stop, svc.PreShutdown, svc.Shutdown:
				changes <- svc.Status{State: svc.StopPending, WaitHint: uint32(time.Minute.Milliseconds())}
				stop()
			}
		case s.code = <-ended:
			if s.code != 0 {
				report(said.String())
			}
			code := serviceExitCode(s.code)
			return code != 0, code
		}
	}
}

func report(text string) {
	if log, err := eventlog.Open(ServiceName); err == nil {
		_ = log.Error(1, text)
		_ = log.Close()
	}
}
