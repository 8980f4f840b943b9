package usercmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// importDevices adds the users of a CSV file. It hashes their passwords itself and sends a manifest, so that the broker neither sees
// a password nor spends minutes on them. out is the file for generated passwords, or empty.
func importDevices(ctx context.Context, f *command.Factory, path, out string) error {
	data, err := readInput(f, path)
	if err != nil {
		return err
	}
	devices, ignored, err := readDevices(data)
	if err == nil && len(devices) == 0 {
		err = errors.New("the file has no devices")
	}
	if err != nil {
		return invalidDevices(err)
	}
	if len(ignored) > 0 {
		f.Note("note: these columns are ignored: %s", strings.Join(ignored, ", "))
	}
	existing := map[string]*pb.MqttUser{}
	err = forEachUser(command.Unrecorded(ctx), f, "", func(u *pb.MqttUser) error {
		existing[u.GetName()] = u
		return nil
	})
	if err != nil {
		return err
	}
	plan, err := planDevices(devices, existing, out != "")
	if err != nil {
		return invalidDevices(err)
	}
	if err := plan.hashPasswords(ctx); err != nil {
		return err
	}
	file := (&manifest.Manifest{Users: plan.users}).MarshalInLines()
	if len(plan.generated) > 0 && !f.DryRun { // the passwords are on disk before they are needed, but not for a file with a mistake
		if _, err := sendManifest(command.Unrecorded(ctx), f, applyOptions{dryRun: true}, file); err != nil {
			return err
		}
		if err := writePasswords(out, plan.generated); err != nil {
			return err
		}
		f.Note("the generated passwords are in %s", out)
	}
	resp, err := sendManifest(ctx, f, applyOptions{dryRun: f.DryRun}, file)
	if err != nil {
		return err
	}
	if count := resp.GetReport().GetUsers(); count != nil {
		count.Unchanged += plan.kept
	}
	return printReport(f, resp.GetReport())
}

func invalidDevices(err error) error {
	return &command.Failure{Code: command.ExitUsage, Reason: "INVALID_FILE", Message: "cannot import the CSV file: " + err.Error()}
}

// devicePlan is the change that a file stands for.
type devicePlan struct {
	users []manifest.User
	// passwords has the password of each of users that has no hash yet.
	passwords map[string]string
	generated []device
	// kept counts the existing users for which the file has no password. A new one would lock their devices out.
	kept uint32
}

func planDevices(devices []device, existing map[string]*pb.MqttUser, mayGenerate bool) (p devicePlan, err error) {
	p.users, p.passwords = []manifest.User{}, map[string]string{}
	for _, d := range devices {
		former := existing[d.name]
		u := manifest.User{
			Line: d.line, Name: d.name, ClientID: cmp.Or(d.clientID, former.GetClientId()),
			MaxConnections: former.GetMaxConnections(), MaxSessions: former.GetMaxSessions(), MaxMessageRate: former.GetMaxMessageRate(),
		}
		switch {
		case former.GetOwner() != "" && d.password != "":
			return p, fmt.Errorf("line %d: the user %.100q belongs to the owner %s; delete the row, or change that owner's file", d.line, d.name, former.GetOwner())
		case d.password != "":
			p.passwords[d.name] = d.password
		case former != nil && cmp.Or(u.ClientID, "*") != cmp.Or(former.GetClientId(), "*"):
			return p, fmt.Errorf("line %d: the user %.100q exists with another client id; give its password, or use \"user set\"", d.line, d.name)
		case former != nil:
			p.kept++
			continue
		case !mayGenerate:
			return p, fmt.Errorf("line %d: %.100q has no password; to generate the missing ones, add passwords-out=FILE", d.line, d.name)
		default:
			if d.password, u.PasswordHash, err = authfile.GeneratePassword(); err != nil {
				return p, err
			}
			p.generated = append(p.generated, d)
		}
		p.users = append(p.users, u)
	}
	return p, nil
}

func (p devicePlan) hashPasswords(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, u := range p.users {
		if u.PasswordHash == "" {
			group.Go(func() (err error) {
				if err = ctx.Err(); err == nil {
					p.users[i].PasswordHash, err = authfile.HashPassword([]byte(p.passwords[u.Name]))
				}
				return err
			})
		}
	}
	return group.Wait()
}

// writePasswords never replaces a file, because that may have the only copy of earlier passwords.
func writePasswords(path string, devices []device) error {
	var text bytes.Buffer
	t := output.NewTable(&text, output.CSV, nameColumn, passwordColumn)
	for _, d := range devices {
		if err := t.Row(d.name, d.password); err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	file, err := platform.CreatePrivateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("cannot create %s, so nothing was imported: %w", path, err)
	}
	_, err = file.Write(bytes.ReplaceAll(text.Bytes(), []byte("\r\n"), []byte("\n"))) // a shell would take the CR for a part of the password
	if err := errors.Join(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(fmt.Errorf("writing %s: %w", path, err), os.Remove(file.Name()))
	}
	if err := moveToNewName(file.Name(), path); err != nil {
		_ = os.Remove(file.Name()) // the first error matters
		return err
	}
	return nil
}

// moveToNewName first takes the name with an empty file, because a rename would replace another one. Not every file system has hard links.
func moveToNewName(from, to string) error {
	empty, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return command.Usage("%s already exists, and may have the passwords of an earlier import; choose another name for passwords-out", to)
	} else if err != nil {
		return fmt.Errorf("cannot create %s, so nothing was imported: %w", to, err)
	}
	if err = empty.Close(); err == nil {
		err = os.Rename(from, to)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("writing %s: %w", to, err), os.Remove(to))
	}
	return nil
}
